apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata:
  name: invoices
  namespace: kafka
  labels:
    strimzi.io/cluster: billing
spec:
  partitions: 4
  replicas: 2
  config:
    retention.ms: 86400000
    segment.bytes: 1.073741824e+09
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: invoices-archive
  labels: {strimzi.io/cluster: billing}
spec:
  topicName: Invoices_Archive
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: clerk
  labels:
    strimzi.io/cluster: billing
spec:
  authentication:
    type: scram-sha-512
    password:
      valueFrom:
        secretKeyRef:
          name: clerk-login
          key: password
  authorization:
    type: simple
    acls:
      # consumes invoices with any clerk- group
      - resource:
          type: topic
          name: invoices
          patternType: literal
        operations:
          - Describe
          - Read
        host: "*"
      - resource:
          type: group
          name: clerk-
          patternType: prefix
        operations: [Read]
      - type: deny
        resource: {type: cluster}
        operations: [Alter]
  quotas:
    producerByteRate: 1048576
    consumerByteRate: 2097152
    requestPercentage: 55
    controllerMutationRate: 10
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: printer
spec:
  authentication:
    type: tls
  authorization:
    type: simple
    acls:
      - resource: {type: topic, name: "*"}
        operation: Read
---
apiVersion: v1
kind: Secret
metadata:
  name: clerk-login
---
# created by an older operator for an internal topic
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: consumer-offsets---84e7a678d08f4bd226872e5cdd4eb527fadc1c6a
spec:
  topicName: __consumer_offsets
  partitions: 50
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata:
  name: about-to-go
  deletionTimestamp: "2026-01-31T12:00:00Z"
  finalizers: [strimzi.io/topic-operator]
spec:
  partitions: 3
