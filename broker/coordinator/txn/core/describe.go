package core

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Describe returns the state of one transactional ID. s must have been created by New.
func Describe(s logcore.State, id string) kmsg.DescribeTransactionsResponseTransactionState {
	d := kmsg.NewDescribeTransactionsResponseTransactionState()
	d.TransactionalID = id
	e, known := s.(*state).entries.Get(id)
	if !known {
		d.ErrorCode = int16(errcode.TransactionalIDNotFound)
		return d
	}
	d.State, d.TimeoutMillis, d.StartTimestamp = s.(*state).nameOf(e), e.timeoutMs, e.startMs
	d.ProducerID, d.ProducerEpoch = int64(e.current.ID), e.current.Epoch
	for topic, partitions := range kafka.ByTopic(e.partitions) {
		d.Topics = append(d.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: partitions})
	}
	return d
}

// Filter selects transactional IDs. A Filter with LongerThanMs set to -1 and no other field set matches all IDs. Its lists must be sorted.
type Filter struct {
	States    []string // state names accepted by IsStateName; other names match nothing
	Producers []int64
	// LongerThanMs matches transactions that started more than this many milliseconds ago.
	LongerThanMs int64
}

// IsStateName reports whether name is a valid transaction state (TransactionState.fromName).
func IsStateName(name string) bool { return slices.Contains(kmsg.TransactionStateStrings(), name) }

// unknown is the reported state of a transactional ID whose records may be missing. Apache Kafka's clients recognize the name
// (TransactionState.UNKNOWN).
const unknown = "Unknown"

func (s *state) nameOf(e *entry) string {
	if s.inDoubt(e) {
		return unknown
	}
	return e.state.String()
}

func (f *Filter) matches(e *entry, state string, wallMs int64) bool {
	_, hasState := slices.BinarySearch(f.States, state)
	_, hasProducer := slices.BinarySearch(f.Producers, int64(e.current.ID))
	return (len(f.States) == 0 || hasState) && (len(f.Producers) == 0 || hasProducer) &&
		(f.LongerThanMs < 0 || wallMs-e.startMs > f.LongerThanMs)
}

// List returns the transactional IDs that match f, in sorted order. s must have been created by New.
func List(s logcore.State, f Filter, wallMs int64) []kmsg.ListTransactionsResponseTransactionState {
	var found []kmsg.ListTransactionsResponseTransactionState
	for id, e := range s.(*state).entries.Scan {
		if state := s.(*state).nameOf(e); f.matches(e, state, wallMs) {
			found = append(found, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID: id, ProducerID: int64(e.current.ID), TransactionState: state,
			})
		}
	}
	return found
}
