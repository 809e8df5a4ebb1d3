package core

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// OpType is the type of a share state operation.
type OpType uint8

// Operation types. Each corresponds to one persister request.
const (
	Initialize OpType = iota // restart delivery at offset Start
	Read                     // a leader loads the stored state
	Write                    // a leader stores delivery state changes
	Delete                   // the group no longer consumes the partition
	Summarize                // return the group's position, without state batches
)

// Op is an operation on one share-partition. Fields that the operation type does not use are ignored.
type Op struct {
	Type OpType
	Part
	StateEpoch, LeaderEpoch int32
	Start                   kafka.Offset
	Complete                int32 // delivery complete count
	Batches                 []Batch
	Writer                  Writer
}

// Result is the result of an operation: either an error or the requested parts of the state.
type Result struct {
	Err                     error // a Kafka protocol error
	StateEpoch, LeaderEpoch int32
	// Start is the share-partition start offset, or -1 if consumption has not started.
	Start kafka.Offset
	// Complete is the number of records at or after Start that are in a terminal state, or -1 if unknown.
	Complete int32
	Batches  []Batch // must not be modified
	Writer   Writer
}

// Ops is an event that carries operations on share-partitions whose state is in this log. The response is a slice with one result per operation, in
// the same order.
type Ops []Op

func (t *step) execute(q *Op) Result {
	d := t.parts.Find(q.key())
	if d == nil && t.lossy && (q.Type == Read || q.Type == Write) {
		d = &partitionState{maxLeaderEpoch: unset, updates: t.world.Updates} // the leader's request shows that state existed, so redeliver everything
	}
	if err := t.check(q, d); err != nil {
		return Result{Err: err, Complete: unset}
	}
	switch q.Type {
	case Initialize:
		t.initialize(q, d)
	case Read:
		if d.maxLeaderEpoch != q.LeaderEpoch {
			t.save(q.Part, d, &Op{LeaderEpoch: q.LeaderEpoch, Start: d.start, Complete: d.complete, Writer: d.writer}, q.LeaderEpoch)
		}
		return Result{StateEpoch: d.stateEpoch, LeaderEpoch: q.LeaderEpoch, Start: d.start, Complete: d.complete, Batches: d.batches, Writer: d.writer}
	case Write:
		t.save(q.Part, d, q, d.leaderEpoch)
	case Delete:
		if d != nil {
			t.delete(q.key())
		}
	case Summarize:
		if d == nil {
			return Result{Start: unset, Complete: unset}
		}
		return Result{StateEpoch: d.stateEpoch, LeaderEpoch: d.leaderEpoch, Start: d.start, Complete: d.complete}
	}
	return Result{}
}

// check validates an operation. It performs the checks in the same order as Apache Kafka.
func (t *step) check(q *Op, d *partitionState) error {
	invalid := func(message string) error { return errcode.New(errcode.InvalidRequest, "%s", message) }
	fromLeader, hasStateEpoch := q.Type == Read || q.Type == Write, q.Type == Initialize || q.Type == Write
	switch {
	case q.Partition < 0:
		return invalid("The partition id cannot be a negative number.")
	case fromLeader && q.LeaderEpoch < 0:
		return invalid("The leader epoch cannot be a negative number.")
	case hasStateEpoch && q.StateEpoch < 0:
		return invalid("The state epoch cannot be a negative number.")
	case q.Type == Read && d == nil:
		return invalid("Read operation on uninitialized share partition not allowed.")
	case q.Type == Write && d == nil:
		return invalid("Write operation on uninitialized share partition not allowed.")
	case fromLeader && q.LeaderEpoch < d.maxLeaderEpoch && !planted.Is(planted.AnyShareLeader):
		return errcode.FencedLeaderEpoch.Err()
	case hasStateEpoch && d != nil && q.StateEpoch < d.maxStateEpoch && !planted.Is(planted.AnyShareState):
		return errcode.FencedStateEpoch.Err()
	case q.Type == Delete && d != nil:
		return nil // also if the topic is deleted and its state is retained
	}
	if topic := t.world.Image.Topic(q.Topic); topic == nil || int(q.Partition) >= topic.PartitionCount() {
		return errcode.UnknownTopicOrPartition.Err()
	}
	for _, b := range q.Batches {
		if !b.valid() {
			return errcode.New(errcode.InvalidRequest, "invalid state batch: first offset %d, last offset %d", b.First, b.Last)
		}
	}
	return nil
}

func (t *step) initialize(q *Op, old *partitionState) {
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
func (t *step) save(p Part, old *partitionState, change *Op, leader int32) {
	d := &partitionState{snapshotEpoch: old.snapshotEpoch, leaderEpoch: leader, start: max(old.start, change.Start), writer: change.Writer}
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
	if planted.Is(planted.SnapshotOnlyUpdate) {
		d.batches = merge(nil, change.Batches, d.start)
	}
	t.write(typeSnapshot, p.key(), d)
}

var _ logcore.State = (*state)(nil)
