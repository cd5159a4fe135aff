<!-- Only a class path, for ../../applications/Traced.java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.fencelock.tests</groupId>
  <artifactId>tracing</artifactId>
  <version>1</version>
  <properties>
    <opentelemetry.version>1.69.1</opentelemetry.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>io.opentelemetry</groupId>
      <artifactId>opentelemetry-sdk-testing</artifactId>
      <version>${opentelemetry.version}</version>
    </dependency>
    <dependency><groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter</artifactId><version>6.1.3</version></dependency>
  </dependencies>
</project>
