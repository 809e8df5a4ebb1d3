// Package logdirs starts kvorum on log directories written by an Apache Kafka broker, and an Apache Kafka broker on log directories written by
// kvorum. It tests both kvorum's storage layer alone and whole brokers that take turns in one cluster. Both implementations must serve every record,
// and Apache Kafka's dump-log tool must find no errors.
package logdirs
