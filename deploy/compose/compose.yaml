# Three combined nodes (broker and controller). Before the first start, run in this directory:
#   mkdir certificates; (cd certificates; ../../raft-certificate kvorum-1 kvorum-2 kvorum-3)   # must be readable by UID 1000
#   export CLUSTER_ID=$(kvorum storage random-uuid)      # save it, for example in .env
# Clients on this host connect to localhost:29092. Clients in the Compose network connect to kvorum-1:9092.
x-node: &node
  image: kvorum
  command: [server]
  restart: unless-stopped
  stop_grace_period: 6m # a controlled shutdown can take up to 5 minutes
  healthcheck:
    test: [CMD, kvorum, cluster, brokers, --as-node]
    start_period: 1m
x-settings: &settings
  CLUSTER_ID: ${CLUSTER_ID:?set it to the output of "kvorum storage random-uuid"}
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_LISTENERS: INSIDE://:9092,OUTSIDE://:19092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kvorum-1:9093,2@kvorum-2:9093,3@kvorum-3:9093
  KAFKA_KVORUM_RAFT_VOTERS: 1@kvorum-1:9094,2@kvorum-2:9094,3@kvorum-3:9094
  KAFKA_KVORUM_RAFT_LISTENER: :9094
  KAFKA_KVORUM_RAFT_TLS_CERTIFICATE_FILE: /certificates/raft.pem
  KAFKA_KVORUM_RAFT_TLS_KEY_FILE: /certificates/raft.key
  KAFKA_KVORUM_RAFT_TLS_CA_FILE: /certificates/ca.pem
  KAFKA_KVORUM_METRICS_LISTENER: :9404 # for Prometheus in the Compose network
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_LOG_DIRS: /var/lib/kafka/data
services:
  kvorum-1:
    <<: *node
    ports: ["127.0.0.1:29092:19092"]
    volumes: ["node-1:/var/lib/kafka/data", "./certificates:/certificates:ro"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kvorum-1:9092,OUTSIDE://localhost:29092
  kvorum-2:
    <<: *node
    ports: ["127.0.0.1:39092:19092"]
    volumes: ["node-2:/var/lib/kafka/data", "./certificates:/certificates:ro"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kvorum-2:9092,OUTSIDE://localhost:39092
  kvorum-3:
    <<: *node
    ports: ["127.0.0.1:49092:19092"]
    volumes: ["node-3:/var/lib/kafka/data", "./certificates:/certificates:ro"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kvorum-3:9092,OUTSIDE://localhost:49092
volumes:
  node-1:
  node-2:
  node-3:
