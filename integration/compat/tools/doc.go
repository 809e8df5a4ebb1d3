// Package tools runs one scenario of Apache Kafka's command-line tools against a single Apache Kafka node and a single kvorum node, and compares the
// output, ignoring IDs, rates and times. The output for Apache Kafka is recorded in testdata. A list of known differences states where the output for
// kvorum differs, and why.
package tools
