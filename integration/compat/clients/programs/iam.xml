<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Lists the jars of SignIAM.java, which Maven downloads. This POM builds nothing. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvorum</groupId>
  <artifactId>iam</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <!-- The versions are set on the command line. -->
  <dependencies>
    <dependency><groupId>software.amazon.msk</groupId><artifactId>aws-msk-iam-auth</artifactId><version>${iam.version}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka.version}</version></dependency>
  </dependencies>
</project>
