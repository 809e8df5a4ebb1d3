package replica

import (
	"context"
	"sync"
	"time"

	"kvorum/protocol/errors"
)

// A broker that stands still is fenced long before its session ends, and when it goes on it finds
// records in its sockets before it hears of its successors. So it acknowledges acks=1 on its own
// authority only while it knows that it has been running. After a pause such records are answered
// when the in-sync replicas have them, or when the broker has caught up and still leads.

const (
	// pulse is how often the broker notes that it runs.
	pulse = 500 * time.Millisecond
	// pauseMs is the shortest pause for which a broker is fenced: kvorum.broker.hang.timeout.ms by
	// default, less the half second for which its last Fetch of metadata may have been held.
	pauseMs = 700
)

// lease says until when the broker cannot have been fenced for a pause that it does not know of.
type lease struct {
	untilMs int64
	renewed chan struct{} // closed when there is a later one
}

// lapsed returns nil if the broker may acknowledge on its own authority, and else what is closed
// when that is worth asking again. It goes by the clock, as a request may run before watchPauses does.
func (ps *Partitions) lapsed() <-chan struct{} {
	if l := ps.lease.Load(); l != nil && ps.nowMs() >= l.untilMs {
		return l.renewed
	}
	return nil
}

// renew replaces the lease; with nil none is needed.
func (ps *Partitions) renew(l *lease) {
	if old := ps.lease.Swap(l); old != nil {
		close(old.renewed)
	}
}

// watchPauses renews the lease with each pulse, and after a pause not before the broker has caught
// up. The pulse goes on meanwhile: what was heard before another pause is old again.
func (ps *Partitions) watchPauses(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	defer ps.renew(nil)
	timer := ps.clock.NewTimer(pulse)
	defer timer.Stop()
	var caughtUp chan struct{} // nil unless that is waited for
	abandon := func() {}
	for lastMs := ps.nowMs(); ctx.Err() == nil; timer.Reset(pulse) {
		nowMs := ps.nowMs()
		if nowMs-lastMs >= pauseMs {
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
			ps.renew(&lease{untilMs: nowMs + pauseMs, renewed: make(chan struct{})})
		}
		select {
		case <-timer.C():
		case <-caughtUp:
			caughtUp = nil
		case <-ctx.Done():
		}
	}
}

// awaitAuthority holds the answer to records with acks=1 while the lease has lapsed.
func (ps *Partitions) awaitAuthority(ctx context.Context, o ProduceOptions, out []ProduceResult) {
	renewed := ps.lapsed()
	if renewed == nil {
		return
	}
	ps.awaitAcks(ctx, o, renewed, out)
	for i := range out {
		if errors.CodeOf(out[i].Err) == errors.NotEnoughReplicasAfterAppend {
			out[i].Err = nil // they are committed, and acks=1 asks for no number of replicas
		}
	}
}
