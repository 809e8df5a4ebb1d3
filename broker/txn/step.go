package txn

import (
	"fmt"

	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errors"
)

// World is what decisions need from the cluster and the configuration: core.Env.World is a
// *World.
type World struct {
	// Version is the finalized level of transaction.version.
	Version int16
	// ExpirationMs is transactional.id.expiration.ms, and ExpiryCheckMs
	// transaction.remove.expired.transaction.cleanup.interval.ms.
	ExpirationMs, ExpiryCheckMs int64
}

// The events of a State beside those of package core. Each is answered with an Answer.
type (
	// Init is an InitProducerId. Expected is which producer the client thinks to be.
	Init struct {
		TransactionalID string
		TimeoutMs       int32
		Expected        Producer
		Fresh           kafka.ProducerID
	}
	// Add adds partitions to a transaction, or begins it. Version is that of the client's
	// protocol. Patient says that it may be held while the transaction before ends, Brief that
	// this is for a moment only.
	Add struct {
		TransactionalID string
		Producer        Producer
		Partitions      []kafka.TopicPartition
		Version         int16
		Patient, Brief  bool
	}
	// End is an EndTxn. Version is that of the client's protocol.
	End struct {
		TransactionalID string
		Producer        Producer
		Commit          bool
		Version         int16
		Fresh           kafka.ProducerID
	}
	// Marked says that all partitions have their markers.
	Marked struct{ Markers }
	// Abort ends a transaction that has had its time. It is also a task: what can only be
	// done with a fresh id.
	Abort struct {
		TransactionalID string
		Producer        Producer
		Fresh           kafka.ProducerID
	}
	// Resolve is an operator's word on a transactional id of which records are missing.
	Resolve struct {
		Producer Producer // the last one that is known
		Commit   bool
		Fresh    kafka.ProducerID
	}
)

// Markers is a task: the end of a transaction is to be written to its partitions, until all
// of them have it.
type Markers struct {
	TransactionalID string
	// Decision is the offset of its record. Before version 2 nothing else tells the
	// transactions of a producer apart.
	Decision   kafka.Offset
	Producer   Producer
	Commit     bool
	Version    int16 // of the protocol, which leaders go by (KIP-1228)
	Partitions []kafka.TopicPartition
}

// Answer is what comes of an event.
type Answer struct {
	Code errors.Code
	// NeedsID says that nothing was done, and that the event is to come again with Fresh,
	// a producer id that nobody has had. It is Nobody's at first: few events need one.
	NeedsID bool
	// Producer is who writes from now on; Nobody with an error.
	Producer Producer
}

// The timers of a State: Of is the transactional id, or the one to begin with.
const (
	timeoutTimer core.TimerKind = iota // a transaction has had its time
	heldTimer                          // those that are held are to come again
	expiryTimer                        // look for ids that nobody uses
)

// step is one decision under way.
type step struct {
	*state
	env   core.Env
	world *World
	out   core.Effects
}

// Step implements core.State.
func (s *state) Step(env core.Env, token core.Token, e core.Event) core.Effects {
	t := &step{state: s, env: env, world: env.World.(*World)}
	t.take(token, e)
	return t.out
}

func (t *step) take(token core.Token, e core.Event) {
	switch e := e.(type) {
	case Init:
		if !t.withheld(token, e.TransactionalID) {
			t.initialize(token, e)
		}
	case Add:
		if !t.withheld(token, e.TransactionalID) {
			t.add(token, e)
		}
	case End:
		if !t.withheld(token, e.TransactionalID) {
			t.finish(token, e)
		}
	case Resolve:
		t.resolve(token, e)
	case Marked:
		t.marked(token, e)
	case Abort:
		t.overdue(token, e)
	case core.Loaded:
		t.resume()
	case core.RolledBack:
		t.forgetFailed(e.Requests)
	case core.Fired:
		t.fired(e.Timer)
	default:
		panic(fmt.Sprintf("txn: an event of type %T", e))
	}
}

// resume goes on with what the coordinator before has begun.
func (t *step) resume() {
	t.entries.Scan(func(_ string, e *entry) bool {
		switch {
		case t.unsure(e):
		case e.ending() && !planted.Is(planted.ForgetDecisions):
			t.out.Tasks = append(t.out.Tasks, e.markers())
		case e.open():
			// The wall clock may have been set: nobody waits longer than from the start.
			left := e.startMs + int64(e.timeoutMs) - t.env.WallMs
			t.limit(e, min(left, int64(e.timeoutMs)))
		}
		return true
	})
	t.timer(expiryTimer, "", t.world.ExpiryCheckMs)
}

func (t *step) fired(timer core.Timer) {
	switch timer.Kind {
	case timeoutTimer:
		t.timedOut(timer.Of)
	case heldTimer:
		t.dismiss(timer.Of)
	case expiryTimer:
		t.expire(timer.Of)
	}
}

// save writes what an entry is now.
func (t *step) save(e *entry) {
	e.at = t.end
	t.entries.Set(e.id, e)
	t.write(e.record(t.world.Version))
}

func (t *step) write(r core.Record) {
	t.out.Records = append(t.out.Records, r)
	t.end++
}

func (t *step) answer(token core.Token, a Answer) {
	t.out.Answers = append(t.out.Answers, core.Answer{Token: token, Response: a})
}

func (t *step) refuse(token core.Token, code errors.Code) {
	t.answer(token, Answer{Code: code, Producer: Nobody})
}

func (t *step) needID(token core.Token) {
	t.answer(token, Answer{NeedsID: true, Producer: Nobody})
}

// timer sets a timer; it fires after at least a millisecond.
func (t *step) timer(kind core.TimerKind, of string, afterMs int64) {
	t.out.Timers = append(t.out.Timers, core.TimerChange{Timer: core.Timer{Kind: kind, Of: of}, AtMs: t.env.NowMs + max(afterMs, 1)})
}

func (t *step) stop(kind core.TimerKind, of string) {
	t.out.Timers = append(t.out.Timers, core.TimerChange{Timer: core.Timer{Kind: kind, Of: of}})
}
