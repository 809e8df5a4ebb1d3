# Unsupported setups and variables of other images. Each error must name the variable.
x-kvorum:
  tls: "KAFKA_SSL_KEYSTORE_FILENAME: open /etc/kafka/secrets/kafka.keystore.jks: no such file or directory: mount the directory"
  other-image: "KAFKA_CFG_PROCESS_ROLES: this variable belongs to a different container image; use KAFKA_PROCESS_ROLES"
  zookeeper: "KAFKA_PROCESS_ROLES is not set"
  no-cluster: "or set CLUSTER_ID"
  misspelt: "KAFKA_ADVERTISED_LISTENER: unknown variable; did you mean KAFKA_ADVERTISED_LISTENERS?"
services:
  tls:
    image: apache/kafka
    ports: ["9093:9093"]
    environment:
      CLUSTER_ID: hG3xW7bqRkKq2m0yN5vUsA
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: SSL://:9093,CONTROLLER://:29093,SSL-INTERNAL://:19093
      KAFKA_ADVERTISED_LISTENERS: SSL://localhost:9093,SSL-INTERNAL://tls:19093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: SSL:SSL,CONTROLLER:PLAINTEXT,SSL-INTERNAL:SSL
      KAFKA_INTER_BROKER_LISTENER_NAME: SSL-INTERNAL
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@tls:29093
      KAFKA_SECURITY_PROTOCOL: SSL
      KAFKA_SSL_KEYSTORE_FILENAME: kafka.keystore.jks
      KAFKA_SSL_KEYSTORE_CREDENTIALS: keystore-password
      KAFKA_SSL_KEY_CREDENTIALS: key-password
      KAFKA_SSL_CLIENT_AUTH: required
      KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM: ""
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
  other-image:
    image: bitnami/kafka
    environment:
      KAFKA_ENABLE_KRAFT: "yes"
      ALLOW_PLAINTEXT_LISTENER: "yes"
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_PROCESS_ROLES: broker,controller
  zookeeper:
    image: confluentinc/cp-kafka:7.5.0
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://zookeeper:9092
  no-cluster:
    image: apache/kafka
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
  misspelt:
    image: apache/kafka
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENER: PLAINTEXT://misspelt:9092
