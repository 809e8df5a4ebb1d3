// Package assignors compares kvorum's assignors with the assignors of Apache Kafka's group coordinator. It covers partition assignment in consumer
// groups and share groups, and task assignment in streams groups.
package assignors
