// Package mixed runs Apache Kafka 3.9.2, Apache Kafka 4.3.1 and kvorum brokers in one cluster with kvorum's controllers, and has clients use all of
// them.
package mixed
