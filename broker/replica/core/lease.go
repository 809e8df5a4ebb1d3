package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

const (
	// leaseSettleMs is how long contacts do not count after a loss of contact, because the records that fence this broker may not be committed yet.
	leaseSettleMs = 500
	// maxPendingContacts limits the contacts that wait for the broker to apply their metadata.
	maxPendingContacts = 16
)

// Lease is the period during which a broker's metadata is recent enough to acknowledge acks=1 writes without its followers. A broker cannot distinguish its
// own isolation or pause from a controller outage, and in the first two cases other brokers soon lead its partitions.
//
// The lease starts when the broker sends a request to the active controller, and takes effect once the broker has applied everything that was committed
// at the time of the response. A Lease is not safe for concurrent use.
type Lease struct {
	// DurationMs is the length of the lease. If it is 0, the lease is disabled and only ConfirmedMs is meaningful.
	DurationMs int64

	untilMs    int64
	lastSentMs int64 // 0 before the first contact
	settledMs  int64 // requests that were sent earlier do not count
	applied    kafka.Offset
	pending    []contact // oldest first
}

type contact struct {
	sentMs int64
	end    kafka.Offset
}

// RecordContact records that the active controller responded to a request that was sent at sentMs, and that its committed log ended at end.
func (l *Lease) RecordContact(sentMs, nowMs int64, end kafka.Offset) {
	if l.DurationMs > 0 && l.lastSentMs > 0 && nowMs >= l.lastSentMs+l.DurationMs {
		l.settledMs = nowMs + leaseSettleMs
	}
	if l.lastSentMs = max(l.lastSentMs, sentMs); sentMs >= l.settledMs {
		l.pending = append(l.pending[:min(len(l.pending), maxPendingContacts-1)], contact{sentMs, end})
		l.RecordApplied(l.applied)
	}
}

// RecordApplied records that the partitions reflect the metadata log below end.
func (l *Lease) RecordApplied(end kafka.Offset) {
	l.applied = end
	for len(l.pending) > 0 && (l.pending[0].end <= end || planted.Is(planted.RenewLeaseWhileBehind)) {
		l.untilMs = max(l.untilMs, l.pending[0].sentMs+l.DurationMs)
		l.pending = slices.Delete(l.pending, 0, 1)
	}
}

// UntilMs returns the time at which the lease expires.
func (l *Lease) UntilMs() int64 { return l.untilMs }

// ConfirmedMs returns the latest time at which the applied metadata is known to have been current. It returns false if there is no such time.
func (l *Lease) ConfirmedMs() (int64, bool) { return l.untilMs - l.DurationMs, l.untilMs > 0 }

// Replicated reports whether a leader without a lease may acknowledge the acks=1 records below upTo. Every in-sync follower must have fetched them, except
// for the stopped brokers. A follower that has become the leader no longer fetches, so a deposed leader acknowledges nothing. Unlike the high watermark,
// the result does not depend on min.insync.replicas.
func (l *Leader) Replicated(upTo kafka.Offset, stopped []kafka.BrokerID) bool {
	return planted.Is(planted.AcknowledgeWithoutLease) || !slices.ContainsFunc(l.followers, func(f follower) bool {
		return f.end < upTo && l.InMaximalISR(f.id) && !slices.Contains(stopped, f.id)
	})
}
