package sharestate

import (
	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errors"
)

// Verb is the type of a share state operation.
type Verb uint8

// Operation types. Each corresponds to one persister request.
const (
	Initialize Verb = iota // restart delivery at offset Start
	Read                   // a leader loads the stored state
	Write                  // a leader stores delivery state changes
	Delete                 // the group no longer consumes the partition
	Summarize              // return the group's position, without state batches
)

// Question is an operation on one share-partition. Fields that the operation type does not use are ignored.
type Question struct {
	Verb Verb
	Part
	StateEpoch, LeaderEpoch int32
	Start                   kafka.Offset
	Complete                int32 // delivery complete count
	Batches                 []Batch
}

// Answer is the result of an operation: either an error or the requested parts of the state.
type Answer struct {
	Err                     error // a Kafka protocol error
	StateEpoch, LeaderEpoch int32
	// Start is the share-partition start offset, or -1 if consumption has not started.
	Start kafka.Offset
	// Complete is the number of records at or after Start that are in a terminal state, or -1 if unknown.
	Complete int32
	Batches  []Batch // must not be modified
}

// Asked is an event that carries operations on share-partitions whose state is in this log. The response is a slice with one result per operation, in
// the same order.
type Asked []Question

func (t *step) execute(q *Question) Answer {
	d, _ := t.parts.Get(q.key())
	if d == nil && t.lossy && (q.Verb == Read || q.Verb == Write) {
		d = &partitionState{maxLeaderEpoch: unset, updates: t.world.Updates} // the leader's request shows that state existed, so redeliver everything
	}
	if err := t.check(q, d); err != nil {
		return Answer{Err: err, Complete: unset}
	}
	switch q.Verb {
	case Initialize:
		t.initialize(q, d)
	case Read:
		if d.maxLeaderEpoch != q.LeaderEpoch {
			t.save(q.Part, d, &Question{LeaderEpoch: q.LeaderEpoch, Start: d.start, Complete: d.complete}, q.LeaderEpoch)
		}
		return Answer{StateEpoch: d.stateEpoch, LeaderEpoch: q.LeaderEpoch, Start: d.start, Complete: d.complete, Batches: d.batches}
	case Write:
		t.save(q.Part, d, q, d.leaderEpoch)
	case Delete:
		if d != nil {
			t.delete(q.key())
		}
	case Summarize:
		if d == nil {
			return Answer{Start: unset, Complete: unset}
		}
		return Answer{StateEpoch: d.stateEpoch, LeaderEpoch: d.leaderEpoch, Start: d.start, Complete: d.complete}
	}
	return Answer{}
}

// check validates an operation. It performs the checks in the same order as Apache Kafka.
func (t *step) check(q *Question, d *partitionState) error {
	invalid := func(message string) error { return errors.New(errors.InvalidRequest, "%s", message) }
	fromLeader, hasStateEpoch := q.Verb == Read || q.Verb == Write, q.Verb == Initialize || q.Verb == Write
	switch {
	case q.Partition < 0:
		return invalid("The partition id cannot be a negative number.")
	case fromLeader && q.LeaderEpoch < 0:
		return invalid("The leader epoch cannot be a negative number.")
	case hasStateEpoch && q.StateEpoch < 0:
		return invalid("The state epoch cannot be a negative number.")
	case q.Verb == Read && d == nil:
		return invalid("Read operation on uninitialized share partition not allowed.")
	case q.Verb == Write && d == nil:
		return invalid("Write operation on uninitialized share partition not allowed.")
	case fromLeader && q.LeaderEpoch < d.maxLeaderEpoch && !planted.Is(planted.AnyShareLeader):
		return errors.FencedLeaderEpoch.Err()
	case hasStateEpoch && d != nil && q.StateEpoch < d.maxStateEpoch && !planted.Is(planted.AnyShareState):
		return errors.FencedStateEpoch.Err()
	case q.Verb == Delete && d != nil:
		return nil // also if the topic is deleted and its state is retained
	}
	if topic := t.world.Image.Topic(q.Topic); topic == nil || int(q.Partition) >= topic.PartitionCount() {
		return errors.UnknownTopicOrPartition.Err()
	}
	for _, b := range q.Batches {
		if !b.valid() {
			return errors.New(errors.InvalidRequest, "invalid state batch: first offset %d, last offset %d", b.First, b.Last)
		}
	}
	return nil
}

func (t *step) initialize(q *Question, old *partitionState) {
	d := &partitionState{stateEpoch: q.StateEpoch, start: q.Start, createdMs: t.env.WallMs, writtenMs: t.env.WallMs}
	if old != nil {
		d.snapshotEpoch = old.snapshotEpoch + 1
	}
	if q.Start == unset {
		d.complete = unset
	}
	t.write(typeSnapshot, q.key(), d)
}

// save writes the changes to a share-partition as an update record, or as a full snapshot if enough updates have been written since the last
// snapshot.
func (t *step) save(p Part, old *partitionState, change *Question, leader int32) {
	d := &partitionState{snapshotEpoch: old.snapshotEpoch, leaderEpoch: leader, start: max(old.start, change.Start)}
	if planted.Is(planted.LateShareStarts) {
		d.start = change.Start
	}
	switch {
	case change.Start == old.start:
		d.complete = max(old.complete, change.Complete)
	case change.Start < old.start:
		d.complete = old.complete
	default:
		d.complete = change.Complete
	}
	if old.updates < t.world.Updates {
		d.batches = merge(nil, change.Batches, d.start)
		t.write(typeUpdate, p.key(), d)
		return
	}
	d.snapshotEpoch, d.stateEpoch = old.snapshotEpoch+1, old.stateEpoch
	d.batches, d.createdMs, d.writtenMs = merge(old.batches, change.Batches, d.start), t.env.WallMs, t.env.WallMs
	if planted.Is(planted.SnapshotOfNews) {
		d.batches = merge(nil, change.Batches, d.start)
	}
	t.write(typeSnapshot, p.key(), d)
}

var _ core.State = (*state)(nil)
