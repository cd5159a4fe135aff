<!-- Only a class path, for ../../moving. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.1</version>
    <relativePath/>
  </parent>
  <groupId>dev.fencelock.tests</groupId>
  <artifactId>redis-locks</artifactId>
  <properties>
    <redisson.version>4.9.0</redisson.version>
    <spring-integration.version>7.2.1</spring-integration.version>
  </properties>
  <dependencies>
    <dependency><groupId>org.redisson</groupId><artifactId>redisson</artifactId><version>${redisson.version}</version></dependency>
    <dependency><groupId>org.springframework.integration</groupId><artifactId>spring-integration-redis</artifactId></dependency>
    <dependency><groupId>io.lettuce</groupId><artifactId>lettuce-core</artifactId></dependency>
  </dependencies>
</project>
