<!-- Only a class path, for ../../applications/Jta*.java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.fencelock.tests</groupId>
  <artifactId>jta</artifactId>
  <version>1</version>
  <properties>
    <narayana.version>7.3.4.Final</narayana.version>
    <agroal.version>3.2.1</agroal.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.jboss.narayana.jta</groupId>
      <artifactId>narayana-jta</artifactId>
      <version>${narayana.version}</version>
    </dependency>
    <dependency><groupId>jakarta.transaction</groupId><artifactId>jakarta.transaction-api</artifactId><version>2.0.1</version></dependency>
    <dependency><groupId>org.jboss.logging</groupId><artifactId>jboss-logging</artifactId><version>3.6.3.Final</version></dependency>
    <dependency><groupId>org.postgresql</groupId><artifactId>postgresql</artifactId><version>42.7.15</version></dependency>
    <dependency><groupId>org.mariadb.jdbc</groupId><artifactId>mariadb-java-client</artifactId><version>3.5.11</version></dependency>
    <dependency><groupId>io.agroal</groupId><artifactId>agroal-pool</artifactId><version>${agroal.version}</version></dependency>
    <dependency><groupId>io.agroal</groupId><artifactId>agroal-narayana</artifactId><version>${agroal.version}</version></dependency>
  </dependencies>
</project>
