// Package responses sends the same requests to an Apache Kafka node and a kvorum node over a raw connection, and compares the responses field by field.
// Apache Kafka's responses are recorded in testdata, keyed by step title, so a title cannot change without its recording. IDs, addresses and times
// vary from run to run and are replaced with placeholders.
package responses
