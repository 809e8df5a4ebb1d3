package statelog

import (
	"time"

	"kvorum/broker/coordinator/statelog/core"
)

// confirmation is the latest evidence that this broker's clock and metadata are current. The zero value is no evidence.
type confirmation struct {
	// nowMs is a wall clock time that had passed at the time at.
	nowMs int64
	// latestMs is the latest time that may have been correct at the time at.
	latestMs   int64
	at, expiry time.Time
}

// RequireConfirmation stops the expiration of all state until Confirm is called. Without it, the runtime trusts its own clock and metadata.
func (r *Runtime) RequireConfirmation() { r.confirmed.Store(new(confirmation)) }

// AssumeTime keeps timestamps from falling behind a clock that now shows nowMs, until the first confirmation. It expires nothing.
func (r *Runtime) AssumeTime(nowMs int64) {
	if c := r.confirmed.Load(); c != nil && c.at.IsZero() {
		r.confirmed.CompareAndSwap(c, &confirmation{latestMs: nowMs, at: r.Clock.Now()})
	}
}

// Confirm reports that another node vouches for a wall clock time, which one slow clock can have put behind by maxLagMs, and that this broker's metadata
// counts as current for validFor. State expires by the earlier time and is written with the later one, so either error only delays its expiration.
func (r *Runtime) Confirm(nowMs, maxLagMs int64, validFor time.Duration) {
	now := r.Clock.Now()
	r.confirmed.Store(&confirmation{nowMs: nowMs, latestMs: nowMs + maxLagMs, at: now, expiry: now.Add(validFor)})
}

// env returns the times for the decisions of one turn.
func (r *Runtime) env() core.Env {
	now := r.Clock.Now()
	e := core.Env{NowMs: r.steady.Ms(now), WallMs: now.UnixMilli()}
	c := r.confirmed.Load()
	if c == nil {
		return e
	}
	if !c.at.IsZero() { // Records with the timestamps of a clock that is behind would expire early once it is corrected, or at the next coordinator.
		e.WallMs = max(e.WallMs, c.latestMs+max(now.Sub(c.at).Milliseconds(), 0))
	}
	e.UnconfirmedMs, e.StaleMetadata = e.WallMs-c.nowMs, !now.Before(c.expiry)
	return e
}
