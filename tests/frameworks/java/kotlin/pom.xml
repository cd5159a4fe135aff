<!-- Only a class path, with Kotlin's compiler. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.fencelock.tests</groupId>
  <artifactId>kotlin</artifactId>
  <version>1</version>
  <properties>
    <kotlin.version>2.5.0</kotlin.version>
    <coroutines.version>1.11.0</coroutines.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.jetbrains.kotlin</groupId>
      <artifactId>kotlin-compiler-embeddable</artifactId>
      <version>${kotlin.version}</version>
    </dependency>
    <dependency>
      <groupId>org.jetbrains.kotlinx</groupId>
      <artifactId>kotlinx-coroutines-core-jvm</artifactId>
      <version>${coroutines.version}</version>
    </dependency>
  </dependencies>
</project>
