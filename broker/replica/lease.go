package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
)

// lease is the shell around a core.Lease. It is safe for concurrent use.
type lease struct {
	state atomic.Pointer[leaseState] // nil if the lease is disabled

	mu      sync.Mutex
	core    core.Lease
	stopped []kafka.BrokerID
}

// leaseState is an immutable view of the lease, which produce requests read without a lock.
type leaseState struct {
	untilMs int64
	// stopped lists the followers for which acks=1 writes never wait.
	stopped  []kafka.BrokerID
	replaced chan struct{} // closed when a newer state exists
}

// update calls change under the lock and publishes the resulting state.
func (l *lease) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if change(); l.core.DurationMs == 0 {
		return
	}
	if old := l.state.Swap(&leaseState{untilMs: l.core.UntilMs(), stopped: l.stopped, replaced: make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}

// expired returns the state of the lease if it has expired, and otherwise nil.
func (l *lease) expired(nowMs int64) *leaseState {
	if s := l.state.Load(); s != nil && nowMs >= s.untilMs {
		return s
	}
	return nil
}

func (l *lease) confirmedMs() (int64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.ConfirmedMs()
}

// RecordControllerContact records that the active controller's log ended at end when it responded to a request that was sent at the given time.
func (ps *Partitions) RecordControllerContact(sent time.Time, end kafka.Offset) {
	ps.lease.update(func() { ps.lease.core.RecordContact(ps.steady.Ms(sent), ps.nowMs(), end) })
}

// ConfirmedAt returns the latest time at which the applied image is known to have been the active controller's latest, or the zero time if there is
// none. It also works if the lease is disabled.
func (ps *Partitions) ConfirmedAt() time.Time {
	ms, ok := ps.lease.confirmedMs()
	if !ok || ps.unconfirmed.Load() {
		return time.Time{}
	}
	return ps.started.Add(time.Duration(ms-ps.steady.Ms(ps.started)) * time.Millisecond)
}

// LeaseExpired reports whether acks=1 writes currently wait for the in-sync followers.
func (ps *Partitions) LeaseExpired() bool { return ps.lease.expired(ps.nowMs()) != nil }

// SetStoppedPeers sets the brokers whose hosts refuse connections. A stopped follower cannot be acting as the leader, so acks=1 writes do not wait for it
// during a controller outage.
func (ps *Partitions) SetStoppedPeers(stopped []kafka.BrokerID) {
	ps.lease.update(func() { ps.lease.stopped = stopped })
}

// replicated is the counterpart of committed for acks=1 records. expired is the result of lease.expired. The caller must hold mu.
func (p *Partition) replicated(upTo kafka.Offset, leaderGen uint64, expired *leaseState) (bool, error) {
	l, err := p.leaderSince(leaderGen)
	if err != nil {
		return false, err
	}
	return expired == nil || l.Replicated(upTo, expired.stopped), nil
}
