<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Lists the jars of one Apache Kafka release, which Maven downloads for the tests. This POM builds nothing. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvorum</groupId>
  <artifactId>peers</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <!-- kafka.version is set on the command line. -->
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-shell</artifactId><version>${kafka.version}</version></dependency>
  </dependencies>
  <profiles>
    <profile>
      <!-- Kafka 4 logs to Log4j 2 through SLF4J. The binding ships with the distribution but is not a dependency of the Maven artifacts. -->
      <id>log4j2</id>
      <dependencies>
        <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.25.4</version></dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
