package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// ProvesLoss reports whether a follower's fetch proves that this leader has lost records. Only this leader writes records
// of its epoch, so a follower cannot have one that the leader lacks. The leader must then stop serving the partition,
// because a diverging epoch in the response would make the follower truncate what may be the only copy.
//
// logEnd is the current end of the leader's log. A leader that restarted in the same epoch may already have appended new
// records in place of the lost ones, so a follower's first fetch is compared with the log end at the restart instead.
func (l *Leader) ProvesLoss(id kafka.BrokerID, lastEpoch kafka.LeaderEpoch, offset, logEnd kafka.Offset) bool {
	return !l.tailUnknown && l.ahead(id, lastEpoch, offset, logEnd)
}

// HasLostTail reports whether a follower has records that this leader's previous process had sent but not flushed. They were never acknowledged, so that is
// no loss. The leader must reject the fetch, and is not Writable until the next epoch.
func (l *Leader) HasLostTail(id kafka.BrokerID, lastEpoch kafka.LeaderEpoch, offset, logEnd kafka.Offset) bool {
	return l.tailUnknown && l.ahead(id, lastEpoch, offset, logEnd)
}

// ahead reports whether a follower has records of this epoch that this leader's process has not sent.
func (l *Leader) ahead(id kafka.BrokerID, lastEpoch kafka.LeaderEpoch, offset, logEnd kafka.Offset) bool {
	f := l.follower(id)
	if f == nil || lastEpoch != l.epoch || planted.Is(planted.TrustLostLog) || planted.Is(planted.ResumeAfterPowerLoss) {
		return false
	}
	return offset > logEnd || f.end == kafka.NoOffset && offset > max(l.epochStart, l.skipEnd)
}

// Writable reports whether the leader may append records in its epoch. Followers copy records before the leader has flushed them, so a leader that may have
// lost its unflushed tail could give new records the epoch and the offsets of a follower's records, and replication would never find the difference. It
// therefore waits for a new epoch, or until every follower has shown by a fetch that it has no such records.
func (l *Leader) Writable() bool {
	l.tailUnknown = l.tailUnknown && slices.ContainsFunc(l.followers, func(f follower) bool { return f.end == kafka.NoOffset })
	return !l.tailUnknown
}

// AllowSkip records that a follower can reach an offset without a fetch that counts, because a repair copy is going to replace its log, or because it must
// restart at the log start offset. Its first fetch can then be ahead of the log end at the leader's restart.
func (l *Leader) AllowSkip(to kafka.Offset) { l.skipEnd = max(l.skipEnd, to) }
