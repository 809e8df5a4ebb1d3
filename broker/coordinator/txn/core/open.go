package core

import (
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// A marker ends only the transaction that it was written for. If a leader cannot prove that a batch or a marker belongs to the transaction that is
// open in its partition, it reports that transaction to the coordinator, and the coordinator responds with the outcome. This file has the rules of
// both sides. docs/internals/design/0032-transaction-markers.md explains them.

// Outcome is the way in which a transaction ends.
type Outcome int8

// The values are sent to other brokers and stored in __transaction_state.
const (
	Undecided Outcome = iota
	Aborted
	Committed
)

func outcomeOf(commit bool) Outcome {
	if commit {
		return Committed
	}
	return Aborted
}

// Report is a producer's current transaction in one partition, as the partition's leader has found it.
type Report struct {
	kafka.TopicPartition
	// TopicID is needed because offsets and leader epochs restart if a topic is created again.
	TopicID kafka.TopicID
	producer.Transaction
	// Outcome is set by the coordinator. A leader sets it if it has applied a confirmed outcome, or has found that the transaction is later than the
	// one that the coordinator is completing, and is therefore undecided and must be aborted (Starts).
	Outcome Outcome
}

// Marker is the part of a transaction marker that determines which transaction it may end.
type Marker struct {
	Epoch   int16
	Version int16
	Commit  bool
}

// ownEpoch returns the producer epoch of the batches of the marker's transaction. A version 0 marker that fences its producer has a higher epoch than
// the batches, but it aborts them in any case.
func (m Marker) ownEpoch() int16 {
	if m.Version >= 2 {
		return m.Epoch - 1
	}
	return m.Epoch
}

// Admit returns the outcome with which a leader appends the marker, given the transaction that it has found and the report that the coordinator has
// confirmed for the partition, if any. Undecided means that the leader appends nothing and asks the coordinator to confirm.
func (m Marker) Admit(found, confirmed Report) Outcome {
	found.Outcome = confirmed.Outcome
	switch {
	case confirmed.Outcome != Undecided && found == confirmed:
		return confirmed.Outcome
	case !found.Open() && (m.Version >= 2 || found.Guard == 0), // The marker ends nothing.
		found.Open() && found.Epoch > m.ownEpoch(), // The log rejects the marker for its epoch.
		// The epoch identifies the transaction. That does not hold for an abort, because the coordinator also fences older producers with version 2.
		found.Open() && found.Epoch == m.ownEpoch() && m.Version >= 2 && m.Commit,
		planted.Is(planted.SkipMarkerConfirmation):
		return outcomeOf(m.Commit)
	}
	return Undecided
}

// Marker returns the task's marker.
func (m Markers) Marker() Marker {
	return Marker{Epoch: m.Producer.Epoch, Version: m.Version, Commit: m.Commit}
}

// Confirm returns the outcome of a transaction that a leader has reported in its response to the task's marker. The task must still be running when
// the response arrives. The producer's next transaction cannot have started then, so the reported one is the task's own or an earlier one.
func (m Markers) Confirm(found Report) Outcome {
	own := m.Marker().ownEpoch()
	switch earlier := m.earlier.outcome(found); {
	case earlier != Undecided:
		return earlier
	case found.Outcome != Undecided:
		return found.Outcome
	case !found.Open(), found.Epoch == own:
		return outcomeOf(m.Commit)
	case found.Epoch < own:
		return Aborted
	}
	return Undecided
}

// Inquiry asks the coordinator about transactions that are open in partitions to which Producer has sent a batch.
type Inquiry struct {
	TransactionalID string
	Producer        Producer
	Reports         []Report
}

// Verification returns the request that verifies the inquiry's partitions.
func (q Inquiry) Verification() Add {
	add := Add{TransactionalID: q.TransactionalID, Producer: q.Producer}
	for _, r := range q.Reports {
		add.Partitions = append(add.Partitions, r.TopicPartition)
	}
	return add
}

// InquiryResult is the coordinator's response for one report of an Inquiry.
type InquiryResult struct {
	// Code is the result of verifying that the partition is part of the producer's ongoing transaction.
	Code errcode.Code
	// Outcome is the coordinator's decision for the reported transaction.
	Outcome Outcome
	// Unknown is true if the coordinator has ignored the report, as Apache Kafka and release 0.10.0 do. The transaction may then have been committed.
	Unknown bool
}

// Settle returns the outcome with which a leader ends the open transaction before it appends a batch of the given epoch. Undecided means that the
// transaction stays open: the batch continues it, or is rejected with Code.
func (f InquiryResult) Settle(open Report, epoch int16) Outcome {
	// The coordinator verifies an epoch only after it has completed all earlier transactions, so no marker will come for this one.
	if f.Outcome == Undecided && !f.Unknown && f.Code == errcode.None && open.Epoch < epoch {
		return Aborted
	}
	return f.Outcome
}
