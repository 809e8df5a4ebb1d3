// Package interop runs one scenario of real clients and tools against clusters with Apache Kafka's controllers and clusters with kvorum's
// controllers, and compares the output. The output for Apache Kafka's controllers is recorded in testdata, normalized by package printed.
package interop
