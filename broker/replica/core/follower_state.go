package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// follower is the leader's state for another replica (Replica and ReplicaState in Apache Kafka).
type follower struct {
	id         kafka.BrokerID
	registered kafka.BrokerEpoch // broker epoch in the image
	active     bool              // neither fenced nor shutting down in the image

	fastFailover bool
	rack         string
	health       followerHealth

	// epoch is the broker epoch of the follower's last fetch.
	epoch kafka.BrokerEpoch
	// end and logStart are -1 until the follower has fetched from this leader. Until then, it is not known to have any record, and the high watermark
	// waits for it.
	end, logStart kafka.Offset
	// leaderEnd is the leader's log end offset at the last fetch, and fetchedAtMs is the time of that fetch. A follower whose next fetch reaches that
	// offset counts as caught up at that time.
	leaderEnd   kafka.Offset
	fetchedAtMs int64
	caughtUpMs  int64
	// cycleMs is the time between the last two fetches if the second has reached the leaderEnd of the first, and otherwise 0.
	cycleMs int64
}

// longAgo is a time that exceeds any allowed lag, but is far from overflowing in a subtraction.
const longAgo = -1 << 62

func newFollower(id kafka.BrokerID) follower {
	return follower{id: id, epoch: kafka.NoBrokerEpoch, end: kafka.NoOffset, logStart: kafka.NoOffset, leaderEnd: kafka.NoOffset}
}

// resetForEpoch resets the follower's state at the start of a leader epoch (Replica.resetReplicaState in Apache Kafka). An ISR member counts as
// caught up at that moment, because it would otherwise be removed before it could fetch. Its log end offset from an older epoch is discarded, because
// another leader may have made it truncate between two epochs of this leader. (Apache Kafka keeps the offset if the leader did not see the epoch in
// between.)
func (f *follower) resetForEpoch(inISR bool, nowMs int64) {
	f.end, f.leaderEnd = kafka.NoOffset, kafka.NoOffset
	f.caughtUpMs = 0
	if inISR {
		f.caughtUpMs = nowMs
	}
}

// fetch records the follower's fetch position (Replica.updateFetchStateOrThrow in Apache Kafka).
func (f *follower) fetch(e FollowerFetched, leaderEnd kafka.Offset) {
	f.cycleMs = 0
	switch {
	case e.Offset >= leaderEnd:
		f.caughtUpMs = max(f.caughtUpMs, e.NowMs)
	case f.leaderEnd >= 0 && e.Offset >= f.leaderEnd:
		f.caughtUpMs = max(f.caughtUpMs, f.fetchedAtMs)
		f.cycleMs = e.NowMs - f.fetchedAtMs
	}
	if e.Full {
		f.caughtUpMs = longAgo // it cannot catch up until it has disk space again
	}
	f.end, f.logStart, f.epoch = e.Offset, e.LogStart, e.BrokerEpoch
	f.leaderEnd, f.fetchedAtMs = leaderEnd, e.NowMs
	f.health.flushMs = e.FlushMs
}

// caughtUp reports whether the follower is at the log end offset, or has been within the allowed lag.
func (f *follower) caughtUp(leaderEnd kafka.Offset, nowMs, lagMaxMs int64) bool {
	return f.end == leaderEnd || nowMs-f.caughtUpMs <= lagMaxMs
}

// rejoinLagMs returns for how long after it has caught up the high watermark waits for a follower outside the ISR. Without that wait, the follower might never
// reach a high watermark that keeps moving. It needs two fetches for that. Apache Kafka allows replica.lag.time.max.ms, which stops all commits until a
// restarted follower has copied what it has missed.
func (f *follower) rejoinLagMs() int64 { return max(2000, 3*f.cycleMs) }

// eligible reports whether the controller would add the follower to the ISR, which requires that its broker is active and that the registered
// incarnation is the one that fetched (KIP-841, KIP-903).
func (f *follower) eligible() bool {
	same := f.epoch == kafka.NoBrokerEpoch || f.epoch == f.registered || planted.Is(planted.IgnoreBrokerEpochs)
	return f.active && f.end >= 0 && same && f.registered != kafka.NoBrokerEpoch
}
