<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Lists the jars of Aiven's tiered storage plugin, which Maven downloads for the tests. This POM builds nothing. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvorum</groupId>
  <artifactId>tiered</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <!-- plugin.version is set on the command line. -->
  <dependencies>
    <dependency><groupId>io.aiven</groupId><artifactId>tiered-storage-for-apache-kafka-core</artifactId><version>${plugin.version}</version></dependency>
    <dependency>
      <groupId>io.aiven</groupId><artifactId>tiered-storage-for-apache-kafka-storage-filesystem</artifactId><version>${plugin.version}</version>
    </dependency>
  </dependencies>
</project>
