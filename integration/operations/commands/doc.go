// Package commands runs kvorum's commands against real clusters. It tests their output and exit status while brokers hang or are down and the
// controllers are unavailable, and tests topics as code against both kvorum and Apache Kafka.
package commands
