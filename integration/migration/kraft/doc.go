// Package kraft uses Apache Kafka's own programs to test that a cluster can move from Apache Kafka's controllers to kvorum's controllers and back.
// The brokers keep running in both directions.
package kraft
