// Package mixedcluster tests clusters that combine kvorum nodes with Apache Kafka nodes.
//
// join_test.go adds a kvorum broker to the controllers of either implementation. mixed_test.go runs Apache Kafka 3.9.2, Apache Kafka 4.3.1 and kvorum
// brokers in one cluster. scenario_test.go runs real clients and tools against the controllers of each implementation and compares the output, which
// is recorded in testdata for Apache Kafka's controllers. parked_test.go covers idle partitions in a cluster that is large enough to park fetches.
package mixedcluster
