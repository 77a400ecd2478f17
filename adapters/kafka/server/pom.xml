<?xml version="1.0" encoding="UTF-8"?>
<!-- Kafka's server as it is released, and a logger for it. There is no code of ours. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>raftq</groupId>
  <artifactId>raftq-kafka</artifactId>
  <version>1</version>

  <properties>
    <system.version>4.4.0</system.version>
    <maven.compiler.release>25</maven.compiler.release>
  </properties>

  <dependencies>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>${system.version}</version>
    </dependency>
  </dependencies>
</project>
