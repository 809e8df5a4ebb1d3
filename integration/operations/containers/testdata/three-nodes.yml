# Three combined nodes. kvorum's controllers need a separate Raft port, which this file does
# not configure.
x-kvorum:
  kafka-1: "KAFKA_CONTROLLER_QUORUM_VOTERS lists 3 controllers; set KAFKA_KVORUM_RAFT_VOTERS to their Raft addresses"
  kafka-2: "KAFKA_CONTROLLER_QUORUM_VOTERS lists 3 controllers; set KAFKA_KVORUM_RAFT_VOTERS to their Raft addresses"
x-node: &node
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENERS: PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
  CLUSTER_ID: hG3xW7bqRkKq2m0yN5vUsA
services:
  kafka-1:
    image: apache/kafka
    ports: ["29092:9092"]
    environment:
      <<: *node
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:29092
  kafka-2:
    image: apache/kafka
    ports: ["39092:9092"]
    environment:
      <<: *node
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:19092,PLAINTEXT_HOST://localhost:39092
