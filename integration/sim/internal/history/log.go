// Package history records the batches that a simulated partition has committed. The oracle in package cluster writes the history, and the workloads
// compare the responses that their clients receive with it.
package history

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Batch is a committed batch.
type Batch struct {
	Base, End kafka.Offset
	Epoch     kafka.LeaderEpoch
	Producer  kafka.ProducerID
	Sequence  int32
	crc       uint32
	Stamp     Stamp
}

// BatchOf returns the attributes that identify a record batch.
func BatchOf(v batch.View) Batch {
	return Batch{v.BaseOffset(), v.EndOffset(), v.Epoch(), v.ProducerID(), v.BaseSequence(), v.CRC(), stampOf(v)}
}

// String describes the batch for failure reports.
func (e Batch) String() string {
	return fmt.Sprintf("offsets %d to %d of epoch %d by producer %d from sequence %d%v",
		e.Base, e.End-1, e.Epoch, e.Producer, e.Sequence, e.Stamp)
}

// Log holds everything that was ever committed in a partition.
type Log struct {
	Batches []Batch
	End     kafka.Offset
	next    map[kafka.ProducerID]int32
	// lostBatches holds the batches that were committed and then lost on every disk or given up by the operator.
	lostBatches []Batch
}

// NewLog returns an empty log.
func NewLog() *Log { return &Log{next: map[kafka.ProducerID]int32{}} }

// Append records a committed batch, which must start at End.
func (l *Log) Append(e Batch) {
	l.next[e.Producer] += int32(e.End - e.Base)
	l.Batches, l.End = append(l.Batches, e), e.End
}

// NextSequence returns the sequence number that the next batch of a non-transactional producer must have.
func (l *Log) NextSequence(id kafka.ProducerID) int32 { return l.next[id] }

// Has reports whether a batch is committed.
func (l *Log) Has(e Batch) bool {
	i, found := slices.BinarySearchFunc(l.Batches, e.Base, func(b Batch, base kafka.Offset) int { return cmp.Compare(b.Base, base) })
	return found && l.Batches[i] == e
}

// Find returns the committed batch that contains an offset.
func (l *Log) Find(at kafka.Offset) (Batch, bool) {
	i, _ := slices.BinarySearchFunc(l.Batches, at, func(b Batch, at kafka.Offset) int { return cmp.Compare(b.End-1, at) })
	if i == len(l.Batches) {
		return Batch{}, false
	}
	return l.Batches[i], true
}

// MarkLost drops the committed batches from an index on.
func (l *Log) MarkLost(from int) {
	for _, e := range l.Batches[from:] {
		l.next[e.Producer] -= int32(e.End - e.Base)
	}
	l.lostBatches = append(l.lostBatches, l.Batches[from:]...)
	l.End, l.Batches = l.Batches[from].Base, l.Batches[:from]
}

// AddLost records a batch that was committed on a branch that the operator has given up.
func (l *Log) AddLost(e Batch) { l.lostBatches = append(l.lostBatches, e) }

// EverCommitted reports whether a batch is committed, or was committed and then lost.
func (l *Log) EverCommitted(e Batch) bool { return l.Has(e) || slices.Contains(l.lostBatches, e) }
