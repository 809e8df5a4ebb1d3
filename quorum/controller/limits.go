package controller

import (
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// checkListLimit rejects a count that exceeds the longest list that Kafka clients can read. With more than a million topics in a cluster, or partitions in
// a topic, clients of version 4.4 and later could no longer read the metadata.
func checkListLimit(n int, what string) *errcode.Error {
	if n <= protocol.MaxElements {
		return nil
	}
	return errcode.New(errcode.PolicyViolation, "The request would result in %d %s, which exceeds the limit of %d that Kafka clients can read.", n, what,
		protocol.MaxElements)
}
