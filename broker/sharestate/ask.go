package sharestate

import (
	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errors"
)

// Verb is what is asked for.
type Verb uint8

// The verbs, as the requests of the persister have them.
const (
	Initialize Verb = iota // deliveries begin anew, from Start on
	Read                   // a leader begins with what is known
	Write                  // a leader says what has become of records
	Delete                 // the group does not read the partition any more
	Summarize              // where is the group?
)

// Question is asked about one partition. Fields that its Verb does not need are not looked at.
type Question struct {
	Verb Verb
	Part
	StateEpoch, LeaderEpoch int32
	Start                   kafka.Offset
	Complete                int32 // see Answer
	Batches                 []Batch
}

// Answer is what comes of a Question: an error, or what is known, as far as it was asked for.
type Answer struct {
	Err                     error // a wire error
	StateEpoch, LeaderEpoch int32
	// Start is from where on records are to be delivered; -1: nobody has begun yet.
	Start kafka.Offset
	// Complete is how many records from Start on are done with; -1: that is not known.
	Complete int32
	Batches  []Batch // not to be changed
}

// Asked is the event of questions about partitions whose state is in this log. The answer is an
// []Answer in their order.
type Asked []Question

func (t *step) ask(q *Question) Answer {
	d, _ := t.parts.Get(q.key())
	if d == nil && t.lossy && (q.Verb == Read || q.Verb == Write) {
		d = &deliveries{newestLeader: unset, updates: t.world.Updates} // it was known, or its leader would not ask: all is delivered again
	}
	if err := t.check(q, d); err != nil {
		return Answer{Err: err, Complete: unset}
	}
	switch q.Verb {
	case Initialize:
		t.initialize(q, d)
	case Read:
		if d.newestLeader != q.LeaderEpoch {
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

// check refuses what cannot be, in Apache's order.
func (t *step) check(q *Question, d *deliveries) error {
	refuse := func(why string) error { return errors.New(errors.InvalidRequest, "%s", why) }
	leads, begins := q.Verb == Read || q.Verb == Write, q.Verb == Initialize || q.Verb == Write
	switch {
	case q.Partition < 0:
		return refuse("The partition id cannot be a negative number.")
	case leads && q.LeaderEpoch < 0:
		return refuse("The leader epoch cannot be a negative number.")
	case begins && q.StateEpoch < 0:
		return refuse("The state epoch cannot be a negative number.")
	case q.Verb == Read && d == nil:
		return refuse("Read operation on uninitialized share partition not allowed.")
	case q.Verb == Write && d == nil:
		return refuse("Write operation on uninitialized share partition not allowed.")
	case leads && q.LeaderEpoch < d.newestLeader && !planted.Is(planted.AnyShareLeader):
		return errors.FencedLeaderEpoch.Err()
	case begins && d != nil && q.StateEpoch < d.newestState && !planted.Is(planted.AnyShareState):
		return errors.FencedStateEpoch.Err()
	case q.Verb == Delete && d != nil:
		return nil // also if the topic is deleted and its state is retained
	}
	if topic := t.world.Image.Topic(q.Topic); topic == nil || int(q.Partition) >= topic.PartitionCount() {
		return errors.UnknownTopicOrPartition.Err()
	}
	for _, b := range q.Batches {
		if !b.sound() {
			return errors.New(errors.InvalidRequest, "A state batch goes from offset %d to %d.", b.First, b.Last)
		}
	}
	return nil
}

func (t *step) initialize(q *Question, old *deliveries) {
	d := &deliveries{stateEpoch: q.StateEpoch, start: q.Start, createdMs: t.env.WallMs, writtenMs: t.env.WallMs}
	if old != nil {
		d.snapshotEpoch = old.snapshotEpoch + 1
	}
	if q.Start == unset {
		d.complete = unset
	}
	t.write(typeSnapshot, q.key(), d)
}

// save writes what is new about a partition: alone, or with all that is known if there are
// enough such records since the last time.
func (t *step) save(p Part, old *deliveries, news *Question, leader int32) {
	d := &deliveries{snapshotEpoch: old.snapshotEpoch, leaderEpoch: leader, start: max(old.start, news.Start)}
	if planted.Is(planted.LateShareStarts) {
		d.start = news.Start
	}
	switch {
	case news.Start == old.start:
		d.complete = max(old.complete, news.Complete)
	case news.Start < old.start:
		d.complete = old.complete
	default:
		d.complete = news.Complete
	}
	if old.updates < t.world.Updates {
		d.batches = merge(nil, news.Batches, d.start)
		t.write(typeUpdate, p.key(), d)
		return
	}
	d.snapshotEpoch, d.stateEpoch = old.snapshotEpoch+1, old.stateEpoch
	d.batches, d.createdMs, d.writtenMs = merge(old.batches, news.Batches, d.start), t.env.WallMs, t.env.WallMs
	if planted.Is(planted.SnapshotOfNews) {
		d.batches = merge(nil, news.Batches, d.start)
	}
	t.write(typeSnapshot, p.key(), d)
}

var _ core.State = (*state)(nil)
