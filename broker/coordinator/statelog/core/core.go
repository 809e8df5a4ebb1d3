package core

import (
	"maps"
	"math"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// phase is the lifecycle state of a core.
type phase uint8

const (
	confirming phase = iota // see confirmLeadership
	loading
	backingOff // the load failed and will be retried
	active
	resigned // another broker is the leader
)

// Options configures a Core. No field may be nil.
type Options struct {
	// New returns the State of an empty log.
	New func() State
	// NoopRecord is a no-op record for both kvorum's and Apache Kafka's coordinators: a tombstone for a key that cannot exist. The core writes it to
	// confirm its leadership.
	NoopRecord Record
	// Log is the partition, which this broker leads in Epoch.
	Log   Log
	Epoch kafka.LeaderEpoch
	// Unconfirmed is true if the leadership has not been confirmed yet. See confirmLeadership.
	Unconfirmed bool
	// CommitTimeoutMs is how long a response waits for the high watermark.
	CommitTimeoutMs int64
	Compression     batch.Compression
	// Notify receives notifications, and Do receives the State's tasks. Both are called during a turn.
	Notify func(Note)
	Do     func(task any)
}

// Core coordinates one partition in one leader epoch. It loads the State, passes events to it, appends the resulting records, and responds when they
// are committed. It never blocks and has no goroutines, locks or clock. Its owner calls Turn when requests arrive or a condition in the last Wait is
// met.
type Core struct {
	Options
	phase  phase
	env    Env // the current turn's environment
	state  State
	timers *timers
	parked map[Token]*Request // requests that the State has yet to respond to
	tokens Token
	pendingBatch
	committing
	load
	missing map[kafka.Offset]kafka.Offset // see Missing
	// restoredEnd is the offset after the one of the last call to Restored.
	restoredEnd kafka.Offset
	diverged    bool // the log diverged from the state, which must be reloaded
}

// Wait describes what a core is waiting for, in addition to requests.
type Wait struct {
	// AtMs is the time of the core's next work, on the Env.NowMs clock. 0 means immediately, and Never means that no work is scheduled.
	AtMs int64
	// UpTo is the high watermark that the core is waiting for, or 0 if there is none.
	UpTo kafka.Offset
}

// Never is the time of an event that is not scheduled.
const Never = math.MaxInt64

// New returns a core that has not loaded its log yet.
func New(o Options) *Core {
	c := &Core{Options: o}
	c.enter(confirming, errcode.CoordinatorLoadInProgress)
	return c
}

// Turn does all pending work. It processes the requests, advances to the current high watermark and fires due timers.
func (c *Core) Turn(env Env, requests []*Request) Wait {
	c.env = env
	c.env.MaxBatch = c.Log.MaxBatch()
	c.env.Flushes = c.Log.Flushes()
	if c.phase == active {
		c.settle()
	}
	for _, r := range requests {
		c.handle(r)
	}
	switch c.phase {
	case active:
		c.work()
	case resigned:
	default:
		if c.advanceLoad(); c.phase == active {
			c.settle() // release the tasks found in the log now, because the next turn may be far off
		}
	}
	if c.diverged {
		c.enter(loading, errcode.CoordinatorLoadInProgress)
	}
	return c.wait()
}

// work runs one turn of an active core.
func (c *Core) work() {
	for c.usable() {
		t, ok := c.timers.due(c.env.NowMs)
		if !ok {
			break
		}
		if c.changesTimer(t.name) {
			c.flush() // a heartbeat in this turn extends its session instead of letting it expire
			continue
		}
		c.timers.set(TimerChange{Timer: t.name})
		c.decide(decision{event: Fired{t.name}, retryMs: t.retryMs})
	}
	c.flush()
	if c.phase == active {
		c.settle()
	}
	c.expireWaiting()
}

// Lost stops a core whose broker has lost leadership, or cannot verify it, before Resign is called. A core that is still confirming its leadership,
// or whose log is offline, retries instead.
func (c *Core) Lost(env Env, err error) {
	c.env = env
	c.lost(err)
}

func (c *Core) lost(err error) {
	switch {
	case c.phase == active && errcode.CodeOf(err) == errcode.KafkaStorageError:
		// A log that ran out of disk space is reopened in the same leader epoch, so no election would start a new core.
		c.failed(err)
	case c.phase == active:
		c.Notify(Note{Kind: LeadershipLost, Err: err})
		c.Resign()
	case c.phase == confirming:
		c.failed(confirmError(err))
	}
}

// Resign fails all waiting requests and drops the state, because another broker is now the leader.
func (c *Core) Resign() { c.enter(resigned, errcode.NotCoordinator) }

// State returns the committed state, or nil if it is not loaded. The caller must not modify it or keep it past the next turn.
func (c *Core) State() State {
	if !c.usable() {
		return nil
	}
	return c.view()
}

// Waiting returns the number of responses that are waiting for the high watermark.
func (c *Core) Waiting() int { return len(c.waiting) }

// Loading reports whether the core is reading the log, which it does in chunks.
func (c *Core) Loading() bool { return c.phase == loading }

// Rejection returns the error that a new request would receive, or None.
func (c *Core) Rejection() errcode.Code {
	switch {
	case c.phase == resigned:
		return errcode.NotCoordinator
	case !c.usable() && planted.Is(planted.UnknownWhileLoading):
		return errcode.InvalidProducerIDMapping
	case !c.usable():
		return errcode.CoordinatorLoadInProgress
	}
	return errcode.None
}

// enter switches to a phase with an empty state and fails all waiting requests with code.
func (c *Core) enter(p phase, code errcode.Code) {
	for _, w := range c.waiting {
		w.request.fail(code)
	}
	for _, token := range slices.Sorted(maps.Keys(c.parked)) { // in arrival order, to keep simulations reproducible
		c.parked[token].fail(code)
	}
	c.phase = p
	c.state, c.timers, c.parked = c.New(), newTimers(), map[Token]*Request{}
	c.pendingBatch.reset()
	c.committing, c.load = committing{}, load{}
	c.diverged = false
}

// handle processes one request.
func (c *Core) handle(r *Request) {
	if code := c.Rejection(); code != errcode.None {
		r.fail(code)
		return
	}
	switch {
	case r.Read != nil:
		c.read(r)
	case r.Marker != nil:
		c.decide(decision{request: r})
	default:
		c.tokens++
		r.token = c.tokens
		c.parked[r.token] = r
		c.decide(decision{request: r, event: r.Event})
	}
}

// usable reports whether the state is loaded and consistent with the log.
func (c *Core) usable() bool { return c.phase == active && !c.diverged }

// wait returns the conditions for the core's next turn.
func (c *Core) wait() Wait {
	switch c.phase {
	case loading:
		return Wait{}
	case backingOff:
		return Wait{AtMs: c.retryAtMs}
	case confirming:
		return Wait{AtMs: Never, UpTo: c.confirmEnd}
	case resigned:
		return Wait{AtMs: Never}
	}
	w := Wait{AtMs: c.timers.next()}
	if len(c.waiting) > 0 {
		w.AtMs = min(w.AtMs, c.waiting[0].deadlineMs)
	}
	if len(c.snapshots) > 0 {
		w.UpTo = c.snapshots[0].end
	}
	return w
}
