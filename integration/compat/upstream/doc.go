// Package upstream runs the integration tests of third-party clients against a kvorum node instead of Kafka. It covers the tests of franz-go and
// kafka-go, and the transaction tests of confluent-kafka-go. Every test that passes against Apache Kafka 4 must pass against kvorum. The lists of
// those tests are recorded in testdata, along with the exceptions and their reasons.
//
// The package also runs Apache Kafka's own @ClusterTest classes against kvorum processes, through the Java adapter in the adapter directory.
package upstream
