package core

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/internal/kafka"
)

// Before version 2, all transactions of a producer have the same epoch. A coordinator that has lost the records after a PrepareCommit record would
// therefore confirm its marker for a later transaction. To prevent that, each leader reports its log end offset when it verifies a partition, the
// PrepareCommit record stores these starts, and a coordinator that resumes the commit sends them back with the marker.

// Starts holds the position at which a transaction was verified in each partition, in the fields TopicID, LeaderEpoch and First.
type Starts map[kafka.TopicPartition]Report

// verification is what a coordinator knows about the leaders' requests for a partition that the producer has added to its ongoing transaction.
type verification struct {
	// done is true once a leader has verified the partition. Until then, the partition cannot have a batch of the transaction.
	done bool
	// start is the latest position that a leader has reported. It is unknown if any leader has verified the partition without reporting one.
	start   Report
	unknown bool
}

// noteAdded starts to track the partitions of a request that e does not include yet. With version 2 the leader sends the request, which is its
// verification.
func (e *entry) noteAdded(q Add) {
	for _, p := range q.Partitions {
		switch {
		case q.Version >= 2:
			delete(e.verifications, p)
		case !e.has(p):
			if e.verifications == nil {
				e.verifications = map[kafka.TopicPartition]verification{}
			}
			e.verifications[p] = verification{}
		}
	}
}

// noteVerified records a leader's verification. The latest position counts, because a delayed request may belong to an earlier transaction.
func (e *entry) noteVerified(p kafka.TopicPartition, starts Starts) {
	v, tracked := e.verifications[p]
	if !tracked {
		return
	}
	start, reported := starts[p]
	v.unknown = v.unknown || !reported
	if !v.done || cmp.Or(cmp.Compare(start.LeaderEpoch, v.start.LeaderEpoch), cmp.Compare(start.First, v.start.First)) > 0 {
		v.start = start
	}
	v.done = true
	e.verifications[p] = v
}

// knownStarts returns the starts of the ongoing transaction, for at most maxStarts partitions.
func (e *entry) knownStarts() Starts {
	var starts Starts
	for _, p := range e.partitions {
		if v := e.verifications[p]; v.done && !v.unknown && len(starts) < maxStarts {
			if starts == nil {
				starts = Starts{}
			}
			starts[p] = v.start
		}
	}
	return starts
}

// resumedStarts returns the starts that a new coordinator sends with the markers of a decision that it has loaded. A flushed log has lost no later records,
// so the starts could only do harm there: a delayed verification can leave the start of an earlier transaction, which makes the leader abort this one.
func (t *step) resumedStarts(e *entry) Starts {
	if t.env.Flushes {
		return nil
	}
	return e.starts
}

// maxStarts limits the size of a PrepareCommit record. A start takes 44 bytes and the name of its topic.
const maxStarts = 1024

// Of returns the starts of the given partitions.
func (s Starts) Of(partitions []kafka.TopicPartition) Starts {
	some := Starts{}
	for _, p := range partitions {
		if start, ok := s[p]; ok {
			some[p] = start
		}
	}
	return some
}

func (s Starts) sorted() []Report {
	return slices.SortedFunc(maps.Values(s), func(a, b Report) int { return a.TopicPartition.Compare(b.TopicPartition) })
}
