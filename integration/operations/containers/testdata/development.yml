# One node with common additions: JVM, Log4j and JMX settings, and an environment given as
# a list instead of a map.
x-kvorum: {kafka: serves}
services:
  kafka:
    image: apache/kafka
    environment:
      - CLUSTER_ID=local development
      - KAFKA_BROKER_ID=1
      - KAFKA_NODE_ID=1
      - KAFKA_PROCESS_ROLES=controller,broker
      - KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092
      - KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093
      - KAFKA_AUTO_CREATE_TOPICS_ENABLE=true
      - KAFKA_DELETE_TOPIC_ENABLE=true
      - KAFKA_NUM_PARTITIONS=3
      - KAFKA_DEFAULT_REPLICATION_FACTOR=1
      - KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
      - KAFKA_LOG_RETENTION_HOURS=24
      - KAFKA_MESSAGE_MAX_BYTES=2000000
      - KAFKA_LOG_DIRS=/tmp/kraft-combined-logs
      - KAFKA_HEAP_OPTS=-Xmx512m -Xms512m
      - KAFKA_JMX_PORT=9101
      - KAFKA_JMX_HOSTNAME=localhost
      - KAFKA_LOG4J_ROOT_LOGLEVEL=WARN
      - KAFKA_LOG4J_LOGGERS=kafka.controller=WARN,state.change.logger=WARN
      - KAFKA_OPTS=-Djava.net.preferIPv4Stack=true
      - KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false
