package core

import "kvorum/internal/kafka"

// RecordParked records that an idle follower had a fetch waiting at this leader at the given time. That is equivalent to a fetch at the log end offset.
func (l *Leader) RecordParked(id kafka.BrokerID, atMs int64) {
	if l.Idle(id) {
		f := l.follower(id)
		f.caughtUpMs, f.fetchedAtMs = max(f.caughtUpMs, atMs), max(f.fetchedAtMs, atMs)
	}
}
