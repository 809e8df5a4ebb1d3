package core

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/protocol/scrubbing"
)

// minOverdueMs prevents warnings under intervals that are too short for any pass.
const minOverdueMs = 3_600_000

// PeerFailure describes a failed comparison.
func PeerFailure(peer kafka.BrokerID, err error) string {
	return peerPrefix(peer) + err.Error()
}

// AddTo adds the replica to a status.
func (r *Replica) AddTo(s *scrubbing.Status, nowMs int64) {
	failed := scrubbing.Blocked // The check of the node's files fails if they are corrupt.
	if r.Key != NodeFiles {
		s.Replicas, failed = s.Replicas+1, scrubbing.Failed
	}
	s.UnscrubbedMs = max(s.UnscrubbedMs, nowMs-r.SinceMs)
	if r.Requested {
		s.Pending, s.PendingBytes = s.Pending+1, s.PendingBytes+max(r.Size-r.Pass.Bytes, 0)
	}
	if r.Uncompared {
		s.Uncompared++
	}
	if r.Failure != "" {
		s.Findings = append(s.Findings, scrubbing.Finding{Topic: r.Topic, Partition: r.Partition, State: failed, Detail: r.Failure})
	}
	for _, m := range r.Mismatches {
		s.Findings = append(s.Findings, scrubbing.Finding{
			Topic: r.Topic, Partition: r.Partition, Range: m.Range, State: scrubbing.Mismatch, Detail: fmt.Sprintf("differs from the replica on broker %d", m.Peer),
		})
	}
}

// Problems returns the health problems of the replica.
func (r *Replica) Problems(self kafka.BrokerID, nowMs, intervalMs int64) (all []problem.Problem) {
	for _, m := range r.Mismatches {
		all = append(all, problem.Problem{
			Kind: problem.ReplicasDiffer, Partitions: []string{r.Name().String()}, Brokers: []int32{int32(m.Peer)},
			Summary: fmt.Sprintf("the replicas on brokers %d and %d differ at offsets %s, although their checksums are valid",
				min(self, m.Peer), max(self, m.Peer), m.Offsets()),
			Impact: "consumers can receive different records after a leader change",
			Remedy: "find the replica that differs from the others, and replace it with `kvorum partitions move`",
		})
	}
	if r.Failure != "" {
		all = append(all, problem.Problem{
			Kind: problem.ScrubFailed, Partitions: []string{r.Name().String()}, Summary: fmt.Sprintf("a scrub has failed on broker %d: %s", self, r.Failure),
			Impact: "files may be corrupt", Remedy: "check the broker's log and disk; the broker retries, and `kvorum cluster scrub` does so immediately",
		})
	}
	if r.PeerFailures > 1 && r.PeerFailure != "" {
		all = append(all, problem.Problem{
			Kind: problem.ScrubFailed, Case: problem.PeerNotCompared, Partitions: []string{r.Name().String()},
			Summary: fmt.Sprintf("broker %d has repeatedly failed to compare its replicas with %s", self, r.PeerFailure),
			Impact:  "differences between the replicas can remain undetected",
			Remedy:  "check the connection between the brokers and their CLUSTER_ACTION permission, and run `kvorum cluster scrub`",
		})
	}
	if intervalMs > 0 && nowMs-r.SinceMs > max(2*intervalMs, minOverdueMs) {
		all = append(all, problem.Problem{
			Kind: problem.ScrubOverdue, Partitions: []string{r.Name().String()},
			Summary: "replicas have not been scrubbed for more than twice kvorum.scrub.interval.ms",
			Impact:  "corruption in records that no client reads can remain undetected",
			Remedy:  "raise kvorum.scrub.bytes.per.second; `kvorum cluster scrub --dry-run` shows the age of the oldest unscrubbed data and any errors",
		})
	}
	return all
}
