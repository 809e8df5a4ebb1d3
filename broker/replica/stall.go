package replica

import (
	"context"
	"sync"
	"time"

	"kvorum/protocol/errors"
)

// A broker that stalls is fenced long before its session expires. When it continues, it finds Produce requests in its sockets before it learns that
// new leaders were elected. It therefore acknowledges acks=1 records on its own only while it knows that it has been running continuously. After a
// stall, it responds once the in-sync replicas have the records, or once it has caught up with the metadata and is still the leader.

const (
	// leaseRenewInterval is the interval at which the broker records that it is running.
	leaseRenewInterval = 500 * time.Millisecond
	// minStallMs is the shortest stall for which a broker can be fenced: the default kvorum.broker.hang.timeout.ms, minus the half second for which its
	// last metadata Fetch may have been held.
	minStallMs = 700
)

// lease is the period during which the broker cannot have been fenced for a stall that it has not detected.
type lease struct {
	untilMs int64
	renewed chan struct{} // closed when the lease is replaced
}

// leaseLapsed returns nil if the broker may acknowledge acks=1 records on its own. Otherwise it returns a channel that is closed when the caller should
// check again. It reads the clock itself, because after a stall a request may run before watchStalls does.
func (ps *Partitions) leaseLapsed() <-chan struct{} {
	if l := ps.lease.Load(); l != nil && ps.nowMs() >= l.untilMs {
		return l.renewed
	}
	return nil
}

// renew replaces the lease. A nil lease disables the check.
func (ps *Partitions) renew(l *lease) {
	if old := ps.lease.Swap(l); old != nil {
		close(old.renewed)
	}
}

// watchStalls renews the lease on every tick. After a stall, it renews the lease only once the broker has caught up with the metadata. The ticks
// continue during the catch-up, because another stall makes the fetched metadata stale again.
func (ps *Partitions) watchStalls(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	defer ps.renew(nil)
	timer := ps.clock.NewTimer(leaseRenewInterval)
	defer timer.Stop()
	var caughtUp chan struct{} // nil unless a catch-up is in progress
	abandon := func() {}
	for lastMs := ps.nowMs(); ctx.Err() == nil; timer.Reset(leaseRenewInterval) {
		nowMs := ps.nowMs()
		if nowMs-lastMs >= minStallMs {
			abandon()
			attempt, cancel := context.WithCancel(ctx)
			done := make(chan struct{})
			caughtUp, abandon = done, cancel
			work.Go(func() {
				defer close(done)
				defer cancel()
				ps.catchUp(attempt)
			})
		}
		if lastMs = nowMs; caughtUp == nil {
			ps.renew(&lease{untilMs: nowMs + minStallMs, renewed: make(chan struct{})})
		}
		select {
		case <-timer.C():
		case <-caughtUp:
			caughtUp = nil
		case <-ctx.Done():
		}
	}
}

// awaitLease delays the response to an acks=1 produce request while the lease has lapsed.
func (ps *Partitions) awaitLease(ctx context.Context, o ProduceOptions, out []ProduceResult) {
	renewed := ps.leaseLapsed()
	if renewed == nil {
		return
	}
	ps.awaitAcks(ctx, o, renewed, out)
	for i := range out {
		if errors.CodeOf(out[i].Err) == errors.NotEnoughReplicasAfterAppend {
			out[i].Err = nil // the records are committed, and acks=1 requires no minimum ISR size
		}
	}
}
