package core

import (
	"slices"

	"kvorum/internal/kafka"
)

// history holds the outcomes of a transactional ID's completed transactions, so that a partition that has lost a marker can end the transaction as it
// was decided. The spans of later transactions come first. A history is immutable.
type history []span

// span states that all transactions of the ID that started in one partition and leader epoch, at offsets from first to last, had the same outcome.
// A producer that always commits therefore needs one span per partition, however many transactions a lost tail had.
type span struct {
	spanKey
	first, last kafka.Offset
	outcome     Outcome
	// growing is true if this coordinator knows that the ID has had no transaction in the partition since last. It is not persisted, because a loaded
	// log may have lost such a transaction.
	growing bool
}

type spanKey struct {
	topic       kafka.TopicID
	partition   kafka.PartitionID
	leaderEpoch kafka.LeaderEpoch
}

// Every record of a transactional ID contains its history, at 10 to 20 bytes per span and 16 bytes per change of topic. The history has the spans of
// the last transaction and earlierSpans others, but at most maxSpans, which keeps the record far below the default max.message.bytes.
const (
	earlierSpans = 32
	maxSpans     = 4096
)

func keyOf(r Report) spanKey { return spanKey{r.TopicID, r.Partition, r.LeaderEpoch} }

// outcome returns the decision for a reported transaction, or Undecided if the history does not have it.
func (h history) outcome(r Report) Outcome {
	key := keyOf(r)
	for _, s := range h {
		if s.spanKey == key && s.first <= r.First && r.First <= s.last {
			return s.outcome
		}
	}
	return Undecided
}

// with returns the history after a transaction with the given number of partitions has completed. ended has at most one report per partition.
func (h history) with(ended []Report, partitions int) history {
	var next history
	index := make(map[spanKey]int, len(ended))
	for _, r := range ended {
		if r.Open() && r.Outcome != Undecided && r.LeaderEpoch != kafka.NoEpoch {
			index[keyOf(r)] = len(next)
			next = append(next, span{spanKey: keyOf(r), first: r.First, last: r.First, outcome: r.Outcome, growing: true})
		}
	}
	reported := len(next)
	for _, s := range h {
		i, again := index[s.spanKey]
		if again && s.growing && s.outcome == next[i].outcome && s.last < next[i].first {
			next[i].first = s.first
			continue
		}
		// If a leader has not reported where the transaction started, a span that grew later could cover it with the wrong outcome.
		s.growing = s.growing && !again && reported == partitions
		next = append(next, s)
	}
	return slices.Clip(next[:min(len(next), reported+earlierSpans, maxSpans)])
}
