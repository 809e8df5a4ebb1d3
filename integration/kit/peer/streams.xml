<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Lists the Kafka Streams jars, which Maven downloads for the tests. This POM builds nothing. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvorum</groupId>
  <artifactId>streams</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <!-- kafka.version is set on the command line. -->
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka.version}</version></dependency>
  </dependencies>
</project>
