package core

import (
	"fmt"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// World holds the cluster metadata and configs that decisions depend on. logcore.Env.World must be a *World.
type World struct {
	// Version is the finalized level of transaction.version.
	Version int16
	// ExpirationMs is transactional.id.expiration.ms, and ExpiryCheckMs is transaction.remove.expired.transaction.cleanup.interval.ms.
	ExpirationMs, ExpiryCheckMs int64
}

// These are the State's events, in addition to the events of package core. Each produces one response.
type (
	// Init is an InitProducerId request. Expected is the producer ID and epoch that the client currently has.
	Init struct {
		TransactionalID string
		TimeoutMs       int32
		Expected        Producer
		Fresh           kafka.ProducerID
	}
	// Add adds partitions to a transaction, starting it if necessary. Version is the client's protocol version.
	Add struct {
		TransactionalID string
		Producer        Producer
		Partitions      []kafka.TopicPartition
		Version         int16
		// MayHold allows the request to be held while the previous transaction completes.
		MayHold bool
		// Brief limits the hold to briefMs.
		Brief bool
		// Starts is set by a leader that verifies the partitions.
		Starts Starts
	}
	// End is an EndTxn request. Version is the client's protocol version.
	End struct {
		TransactionalID string
		Producer        Producer
		Commit          bool
		Version         int16
		Fresh           kafka.ProducerID
	}
	// Marked reports that all partitions have their markers. Ended has the transactions that the markers have ended, as far as the leaders have
	// reported them, with their outcomes.
	Marked struct {
		Markers
		Ended []Report
	}
	// Abort aborts a transaction that has timed out. It is also the task that is issued when the abort needs a new producer ID.
	Abort struct {
		TransactionalID string
		Producer        Producer
		Fresh           kafka.ProducerID
	}
	// Resolve is an operator's decision for a transactional ID whose records may be missing.
	Resolve struct {
		Producer Producer // the last known producer
		Commit   bool
		Fresh    kafka.ProducerID
	}
)

// Markers is a task that writes a transaction's markers, retrying until all of its partitions have one.
type Markers struct {
	TransactionalID string
	// Decision is the offset of the PrepareCommit or PrepareAbort record. Before version 2, nothing else distinguishes a producer's transactions.
	Decision   kafka.Offset
	Producer   Producer
	Commit     bool
	Version    int16 // protocol version, which leaders use to validate the marker (KIP-1228)
	Partitions []kafka.TopicPartition
	// Starts is set if the decision was loaded from a log that may have lost the producer's later transactions.
	Starts  Starts
	earlier history
}

// Result is the result of an event.
type Result struct {
	Code errcode.Code
	// NeedsID means that nothing was done and that the event must be resubmitted with an unused producer ID in Fresh. Fresh is initially -1, because few
	// events need a new ID.
	NeedsID bool
	// Producer is the producer ID and epoch to use from now on. After an error, both are -1.
	Producer Producer
}

// Timer kinds. Timer.Of is the transactional ID or, for expiryTimer, the ID at which the scan starts.
const (
	timeoutTimer logcore.TimerKind = iota // a transaction has timed out
	heldTimer                             // held requests have reached their deadline
	expiryTimer                           // scan for expired transactional IDs
)

// step holds the context of one call to Step.
type step struct {
	*state
	env   logcore.Env
	world *World
	out   logcore.Effects
}

// Step implements logcore.State.
func (s *state) Step(env logcore.Env, token logcore.Token, e logcore.Event) logcore.Effects {
	t := &step{state: s, env: env, world: env.World.(*World)}
	t.handle(token, e)
	return t.out
}

func (t *step) handle(token logcore.Token, e logcore.Event) {
	switch e := e.(type) {
	case Init:
		if !t.rejectIfInDoubt(token, e.TransactionalID) {
			t.initialize(token, e)
		}
	case Add:
		if !t.rejectIfInDoubt(token, e.TransactionalID) {
			t.add(token, e)
		}
	case End:
		if !t.rejectIfInDoubt(token, e.TransactionalID) {
			t.endTxn(token, e)
		}
	case Resolve:
		t.resolve(token, e)
	case Marked:
		t.marked(token, e)
	case Abort:
		t.abortWithNewID(token, e)
	case logcore.Loaded:
		t.resume()
	case logcore.RolledBack:
		t.forgetFailed(e.Requests)
	case logcore.Fired:
		t.fired(e.Timer)
	default:
		panic(fmt.Sprintf("txn: unexpected event type %T", e))
	}
}

// resume continues the transactions that the previous coordinator left unfinished.
func (t *step) resume() {
	for _, e := range t.entries.Scan {
		switch {
		case t.inDoubt(e):
		case e.ending() && !planted.Is(planted.ForgetDecisions):
			t.out.Tasks = append(t.out.Tasks, e.markers(t.resumedStarts(e)))
		case e.open() && t.env.ConfirmedMs() == 0: // Before the first confirmation, the time may come from any node's fast clock.
			t.startTimeout(e, int64(e.timeoutMs))
		case e.open():
			// The wall clock may have been set back, so never wait longer than the full timeout.
			left := e.startMs + int64(e.timeoutMs) - t.env.WallMs
			t.startTimeout(e, min(left, int64(e.timeoutMs)))
		}
	}
	t.timer(expiryTimer, "", t.world.ExpiryCheckMs)
}

func (t *step) fired(timer logcore.Timer) {
	switch timer.Kind {
	case timeoutTimer:
		t.timedOut(timer.Of)
	case heldTimer:
		t.expireHeld(timer.Of)
	case expiryTimer:
		t.expire(timer.Of)
	}
}

// save stores an entry and emits its record.
func (t *step) save(e *entry) {
	e.at = t.end
	t.entries.Set(e.id, e)
	t.write(e.record(t.world.Version, t.env.MaxBatch))
}

func (t *step) write(r logcore.Record) {
	t.out.Records = append(t.out.Records, r)
	t.end++
}

func (t *step) respond(token logcore.Token, a Result) {
	t.out.Replies = append(t.out.Replies, logcore.Reply{Token: token, Response: a})
}

func (t *step) reject(token logcore.Token, code errcode.Code) {
	t.respond(token, Result{Code: code, Producer: NoProducer})
}

func (t *step) needID(token logcore.Token) {
	t.respond(token, Result{NeedsID: true, Producer: NoProducer})
}

// timer sets a timer with a delay of at least one millisecond.
func (t *step) timer(kind logcore.TimerKind, of string, afterMs int64) {
	t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: kind, Of: of}, AtMs: t.env.NowMs + max(afterMs, 1)})
}

func (t *step) stop(kind logcore.TimerKind, of string) {
	t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: logcore.Timer{Kind: kind, Of: of}})
}
