// Package background shares a broker between producers and background work. The produce handler and each kind of work report their bytes, and the work
// waits during the pauses that the Scheduler specifies. Package core has the rules.
package background

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/background/core"
	"kvorum/broker/loadmeter"
	"kvorum/internal/clock"
)

// minRequestBytes is the least that a produce request counts, because even the smallest one writes a page.
const minRequestBytes = 4 << 10

// settleMs is how long a unit of work is assumed to affect the latency.
const settleMs = 1000

// Config configures a Scheduler.
type Config struct {
	Clock clock.Clock
	// NeedsSpace reports whether a log directory is more than maxPercent full or is running out of disk space. Work that frees space is not delayed
	// then. It must not block, and may be nil.
	NeedsSpace func(maxPercent int) bool
}

// Scheduler paces the background work of one broker. It has no goroutine and no timer: the work advances it. It is safe for concurrent use. A nil
// Scheduler delays nothing.
type Scheduler struct {
	cfg      Config
	disabled atomic.Bool
	// maxDiskPercent is the disk usage above which work that frees space is not delayed.
	maxDiskPercent atomic.Int32
	produced       atomic.Int64
	// undisturbed holds the latencies of the requests that completed long after workMs, the time of the latest work. Only Stats reads it.
	undisturbed loadmeter.Latency
	workMs      atomic.Int64

	// mu is never held during a wait, and produce requests never acquire it.
	mu        sync.Mutex
	core      core.Core
	reference time.Duration
}

// New returns an enabled Scheduler.
func New(cfg Config) *Scheduler {
	s := &Scheduler{cfg: cfg}
	s.Tune(true, 100)
	return s
}

// Tune applies kvorum.background.scheduler.enable and kvorum.balancer.disk.threshold.percent.
func (s *Scheduler) Tune(enabled bool, maxDiskPercent int) {
	s.disabled.Store(!enabled)
	s.maxDiskPercent.Store(int32(maxDiskPercent))
}

// suspended reports whether a kind of work runs without pauses.
func (s *Scheduler) suspended(kind core.Kind) bool {
	return s == nil || s.disabled.Load() || kind.FreesSpace() && s.cfg.NeedsSpace != nil && s.cfg.NeedsSpace(int(s.maxDiskPercent.Load()))
}

// Produced records a produce request that has completed at the given time. It never blocks.
func (s *Scheduler) Produced(now time.Time, bytes int, latency time.Duration) {
	if s == nil {
		return
	}
	s.produced.Add(int64(max(bytes, minRequestBytes)))
	if now.UnixMilli()-s.workMs.Load() > settleMs {
		s.undisturbed.Observe(latency)
	}
}

// advance moves the core to the current time, and returns that time. The caller must hold mu.
func (s *Scheduler) advance() time.Time {
	now := s.cfg.Clock.Now()
	s.core.Advance(now, s.produced.Load())
	return now
}

// Charge records work that a flow has performed. It does not wait, so the caller may hold locks.
func (s *Scheduler) Charge(flow core.Flow, bytes int) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.workMs.Store(s.advance().UnixMilli())
	s.core.Charge(flow, bytes)
}

// Delay returns how long a flow must wait before its next unit of work, which is at most core.MaxPause. It does not wait, so the caller may hold locks.
func (s *Scheduler) Delay(flow core.Flow) time.Duration {
	if s.suspended(flow.Kind) {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Delay(s.advance(), flow)
}

// Wait records a unit of work, and blocks until the next one may start or ctx is done. The caller must not hold a lock that requests need.
func (s *Scheduler) Wait(ctx context.Context, kind core.Kind, bytes int) error {
	flow := core.Flow{Kind: kind}
	s.Charge(flow, bytes)
	if delay := s.Delay(flow); delay > 0 {
		timer := s.cfg.Clock.NewTimer(delay)
		defer timer.Stop()
		select {
		case <-timer.C():
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Stats is a snapshot of a Scheduler.
type Stats struct {
	// Reference is the latest 99th percentile of produce latency without background work, or 0 if it is not known yet. No decision depends on it.
	Reference time.Duration
	// Work has an element for each kind of work.
	Work [core.Kinds]WorkStats
}

// WorkStats describes one kind of work.
type WorkStats struct {
	Kind core.Kind
	// BytesPerSecond is the throughput to which the pauses hold the work, or 0 if it does not pause.
	BytesPerSecond float64
	// Delayed is the total time during which work of this kind has been waiting.
	Delayed time.Duration
}

// Stats returns the current statistics.
func (s *Scheduler) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.advance()
	s.reference = cmp.Or(time.Duration(s.undisturbed.Read(now.UnixMilli()).P99Micros)*time.Microsecond, s.reference)
	stats := Stats{Reference: s.reference}
	for kind := range core.Kinds {
		stats.Work[kind] = WorkStats{Kind: kind, Delayed: s.core.Delayed(kind)}
		if !s.suspended(kind) {
			stats.Work[kind].BytesPerSecond = s.core.PausedRate(kind)
		}
	}
	return stats
}
