// Package redirect determines when a broker that is isolated or has a stalled disk must send its clients to other brokers. It receives the conclusions
// of package faults, and package handler applies the result. It waits neither for a disk nor for a partition's lock.
// See docs/internals/design/0017-fast-failover.md.
package redirect

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/redirect/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/security/link"
)

// The intervals between two observations of a healthy broker, and of a broker with a fault.
const idleInterval, faultInterval = 500 * time.Millisecond, 100 * time.Millisecond

// Config configures a Redirector. None of its functions may block.
type Config struct {
	Self kafka.BrokerID
	// Grace is core.Tracker.GraceMs.
	Grace time.Duration
	// Observe returns the broker's state, except for NowMs and Stopped.
	Observe func() core.Observation
	// Unpark ends the parked fetches of a follower.
	Unpark func(kafka.BrokerID)
	// FailPending is called after each observation while clients are redirected.
	FailPending func(s *State, diskStalled bool)
	// Dial connects to another broker's endpoint for Listener.
	Listener string
	Dial     func(context.Context, kafka.Endpoint) (*link.Conn, error)
	Logger   *slog.Logger
}

// State is the evidence on which clients are redirected. It is immutable.
type State struct {
	*core.View
	// Since is when the evidence last changed.
	Since time.Time
}

// Redirector is the shell around a core.Tracker. It is safe for concurrent use.
type Redirector struct {
	cfg     Config
	steady  clock.Steady
	wake    chan struct{} // capacity 1
	inDoubt atomic.Bool
	state   atomic.Pointer[State]

	mu      sync.Mutex // never held during I/O
	tracker core.Tracker
	stopped []kafka.BrokerID
}

// New returns a Redirector that redirects nothing until Run is called.
func New(cfg Config) *Redirector {
	return &Redirector{
		cfg: cfg, steady: clock.SteadyFrom(time.Now()), wake: make(chan struct{}, 1), tracker: core.Tracker{Self: cfg.Self, GraceMs: cfg.Grace.Milliseconds()},
	}
}

// State returns nil unless clients are redirected.
func (r *Redirector) State() *State { return r.state.Load() }

// RecordFetch records a fetch from a follower. On a healthy broker, it costs one atomic load.
func (r *Redirector) RecordFetch(follower kafka.BrokerID, maxWait time.Duration) {
	if r.inDoubt.Load() {
		r.locked(func(nowMs int64) { r.tracker.RecordFetch(follower, nowMs+maxWait.Milliseconds()) })
	}
}

// PeersChanged must be called when the unreachable or the stopped peers change.
func (r *Redirector) PeersChanged(stopped []kafka.BrokerID) {
	r.locked(func(int64) { r.stopped = stopped })
	loop.Wake(r.wake)
}

func (r *Redirector) locked(f func(nowMs int64)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.steady.Ms(time.Now()))
}

// Run observes the broker until ctx is done.
func (r *Redirector) Run(ctx context.Context) {
	var queries sync.WaitGroup
	defer queries.Wait()
	for {
		var out core.Effects
		o := r.cfg.Observe()
		r.locked(func(nowMs int64) {
			o.NowMs, o.Stopped = nowMs, r.stopped
			out = r.tracker.Observe(o)
		})
		r.inDoubt.Store(out.InDoubt)
		if out.Unpark {
			for b := range o.Image.Brokers() {
				r.cfg.Unpark(b.ID)
			}
		}
		if out.Query != nil {
			queries.Go(func() { r.query(ctx, out.Query) })
		}
		r.publish(out.View, o.DiskStalled)
		interval := idleInterval
		if out.InDoubt || len(o.Unreachable) > len(o.Stopped) {
			interval = faultInterval
		}
		if loop.Await(ctx, clock.System, r.wake, interval); ctx.Err() != nil {
			return
		}
	}
}

// publish applies a view to new and pending requests.
func (r *Redirector) publish(v *core.View, diskStalled bool) {
	old := r.state.Load()
	if v == nil {
		if old != nil {
			r.state.Store(nil)
			r.cfg.Logger.Info("no longer redirecting clients to other brokers")
		}
		return
	}
	if old == nil || old.View != v {
		r.state.Store(&State{View: v, Since: time.Now()})
	}
	if r.cfg.FailPending(r.state.Load(), diskStalled); old == nil {
		r.cfg.Logger.Warn("redirecting clients to other brokers", "disk_stalled", diskStalled, "unreachable_brokers", v.Suspects(), "lost_partitions", v.Moved())
	}
}
