// Package zookeeper tests the migration of Apache Kafka 3.9 clusters from a real ZooKeeper to kvorum, and its rollback. TestFromApacheKRaft and
// TestFromOtherApacheKRaft reuse the same load and checks for clusters that already run in KRaft mode.
package zookeeper
