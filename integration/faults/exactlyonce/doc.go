// Package exactlyonce runs Apache Kafka's exactly-once applications against a cluster while nodes and the applications themselves are killed. The
// applications write consecutive numbers, so any loss, duplicate or reordering is detectable.
package exactlyonce
