<!-- Not for building: the jar contains it, so that Maven and Gradle know the name and the dependency. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.fencelock</groupId>
  <artifactId>fencelock</artifactId>
  <version>0.4.0</version>
  <description>Distributed locks with fencing tokens</description>
  <licenses><license><name>Apache-2.0</name></license></licenses>
  <dependencies>
    <dependency>
      <groupId>net.java.dev.jna</groupId>
      <artifactId>jna</artifactId>
      <version>5.13.0</version>
    </dependency>
  </dependencies>
</project>
