# Settings shared by all nodes. Any server.properties config can be set as an environment variable (docs/operate/cluster.md).
# Set CLUSTER_ID to the output of `kvorum storage random-uuid`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvorum
data:
  CLUSTER_ID: CHANGE-ME
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CONTROLLER_QUORUM_VOTERS: 0@controller-0.controller:9093,1@controller-1.controller:9093,2@controller-2.controller:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_LOG_DIRS: /var/lib/kafka/data/kvorum
  KAFKA_KVORUM_METRICS_LISTENER: ":9404"
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"
