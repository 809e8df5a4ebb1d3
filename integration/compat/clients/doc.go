// Package clients runs third-party Kafka clients against a single node. Each client creates a topic, produces records with every codec that it
// supports using an idempotent producer, consumes them in a group, and commits offsets. Other clients then consume the same records. Clients that
// support transactions commit and abort some. The node is kvorum by default; it can be Apache Kafka, to validate the test programs.
//
// Clients that are not written in Go or Java are downloaded once into the user's cache directory. If that is not possible, their tests are skipped
// with a one-line message.
package clients
