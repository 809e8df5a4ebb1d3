// Package replication tests that all replicas of a partition stay identical while brokers fail and leaders change, both among kvorum brokers and
// between kvorum and Apache Kafka brokers.
package replication
