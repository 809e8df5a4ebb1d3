// Package leaving tests migrations to kvorum from real Apache Kafka clusters, mainly Kafka 3.9 clusters on a real ZooKeeper.
package leaving
