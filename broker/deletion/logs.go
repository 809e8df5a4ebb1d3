package deletion

import (
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// This file has the rules for removing whole logs. A stray is a partition directory that the broker does not serve and has no proof to delete. Its
// absence from the metadata is never such a proof, because the metadata may have been recovered from an old copy.

// Departure describes a replica at the moment when its broker applies the reassignment that removes it.
type Departure struct {
	// Lagging is true if the replica was not in the ISR.
	Lagging bool
	// CatchingUp is true if a reassignment was adding the replica, and the current leader had confirmed that it has the replica's records and more.
	// Without that confirmation, the log may be the longest one that has survived a power loss.
	CatchingUp bool
	// CaughtUp is true if a reassignment was adding the replica, and it had joined the ISR. On a topic with unclean elections, a cancellation can remove the
	// whole ISR. The broker cannot rule that out, because one image can combine several changes.
	CaughtUp bool
	// UnconfirmedMs is the time since the broker last knew its metadata to be current. It may have left the ISR since then.
	UnconfirmedMs int64
	// Claimed is true if the replica has records below another replica's unproven log start offset.
	Claimed bool
}

// MaxUnconfirmedMs outlasts a controller failover, so that the replicas of a running broker are deleted immediately.
const MaxUnconfirmedMs = 5000

// MayDelete reports whether the replica's log may be deleted immediately. Otherwise it becomes a stray. A replica that wrongly lacks a prefix counts as in sync
// and passes its log start offset on to new replicas, so this log may have the last copy. Only a replica that has kept up with the others can rule that out.
func (d Departure) MayDelete() bool {
	return (!d.Lagging || d.CatchingUp) && !d.CaughtUp && d.UnconfirmedMs <= MaxUnconfirmedMs && !d.Claimed ||
		planted.Is(planted.DeleteReassignedUnchecked)
}

// StrayReason is why a log became a stray. The values are stored on disk and sent to clients.
type StrayReason string

// The reasons for a stray.
const (
	// StrayUnassigned is a replica that the metadata does not assign to the broker.
	StrayUnassigned StrayReason = "unassigned"
	// StrayIncomplete is a replica that had lost records and was replaced. It may have other records than the leader in the same leader epoch.
	StrayIncomplete StrayReason = "incomplete"
	// StrayFuture is the copy of an unfinished move between log directories, or of a repair.
	StrayFuture StrayReason = "future"
	// StrayUnknown is a directory that another program has renamed, or whose description was lost.
	StrayUnknown StrayReason = "unknown"
)

// Stray is what the rules need to know about a stray log.
type Stray struct {
	Reason StrayReason `json:"reason"`
	// Readable is true if the last segment could be read to its end. Otherwise the log may have records beyond the end offset.
	Readable bool `json:"readable"`
	// LastEpoch is the leader epoch of the last record, or NoEpoch if the log has none.
	LastEpoch kafka.LeaderEpoch `json:"last_epoch"`
	// HighestEpoch is the highest leader epoch that the log knows, with or without records.
	HighestEpoch kafka.LeaderEpoch `json:"highest_epoch"`
	// Unique is true once the partition's leader has been found to lack some of the records.
	Unique bool `json:"unique,omitempty"`
}

// StrayVerdict is what to do with a stray.
type StrayVerdict uint8

// The verdicts on a stray.
const (
	// KeepStray means that there is no proof yet.
	KeepStray StrayVerdict = iota
	// KeepUniqueStray means that the stray may be the only copy of some records. Only an operator or the topic's deletion removes it.
	KeepUniqueStray
	// RetainStray turns the stray into the retained log of a deleted topic, which starts the restore window.
	RetainStray
	// RemoveStray deletes the stray.
	RemoveStray
	// RemoveStrayIfExpired deletes the stray if its StrayPrefix has expired. The leader lacks that prefix, and may have lost it.
	RemoveStrayIfExpired
)

// TopicDeletion is the evidence that a stray's topic was deleted: a committed record in the metadata log, and a confirmed image without the topic ID.
type TopicDeletion struct {
	// LeaderEpoch is the leader epoch of the stray's partition at the deletion, or NoEpoch if the topic did not have that partition.
	LeaderEpoch kafka.LeaderEpoch
	// Restorable is true if this broker was a replica at the deletion, and retains no other log of the partition.
	Restorable bool
	// Purged is true if an operator has purged the topic.
	Purged bool
	// WindowMs is the restore window, and KnownMs is how long this process has known of the deletion.
	WindowMs, KnownMs int64
}

// JudgeDeletedStray decides on a stray whose topic was deleted.
func JudgeDeletedStray(s Stray, d TopicDeletion) StrayVerdict {
	switch {
	case d.LeaderEpoch == kafka.NoEpoch, s.HighestEpoch > d.LeaderEpoch:
		// The log is newer than the deletion. The topic was restored afterwards, or the deletion was decided on old metadata.
		return KeepStray
	case d.Purged || d.WindowMs <= 0:
		return RemoveStray
	case s.Reason == StrayUnassigned && d.Restorable:
		return RetainStray
	case d.KnownMs >= d.WindowMs:
		return RemoveStray
	}
	return KeepStray
}

// Assignment is the state of a stray's partition in a confirmed image, found by topic ID.
type Assignment struct {
	LeaderEpoch kafka.LeaderEpoch
	// Complete is true if the partition has a leader, is not being reassigned, and has all replicas in the ISR.
	Complete bool
}

// recoveryEpochGap is half of the distance by which a quorum recovery raises leader epochs. Elections alone never get that far.
const recoveryEpochGap = 1 << 19

// MayBeSuperseded reports whether the partition's current replicas can stand in for a stray, so that its leader is worth asking.
//
// After a quorum recovery they cannot. They may have started without the stray's records, and once retention has passed those offsets, the leader's
// response no longer shows that.
func MayBeSuperseded(s Stray, a Assignment) bool {
	comparable := s.Readable && !s.Unique && (s.Reason == StrayUnassigned || s.Reason == StrayFuture)
	newer := int64(a.LeaderEpoch) - int64(s.HighestEpoch)
	return comparable && a.Complete && newer > 0 && newer < recoveryEpochGap
}

// LeaderLog is what the leader reports about its log in the epoch of an Assignment.
type LeaderLog struct {
	// EpochEnd is the response to OffsetForLeaderEpoch for the stray's LastEpoch.
	EpochEnd      kafka.EpochOffset
	HighWatermark kafka.Offset
	// Start is the log start offset, or NoOffset if the leader has not reported it.
	Start kafka.Offset
}

// StrayPrefix describes the records of a stray that precede the leader's log start offset.
type StrayPrefix struct {
	// WrittenMs is the time of the latest of these records.
	WrittenMs int64
	// LaterBytes is a lower bound for the size of the partition's records from the leader's log start offset on.
	LaterBytes int64
	// Requested is true if the leader can prove that an explicit request has deleted these records.
	Requested bool
}

// Expired reports whether a request or the topic's retention calls for deleting the prefix. The stray may be removed only if the policy and the time are
// confirmed.
func (p StrayPrefix) Expired(policy Policy, nowMs int64) bool {
	return p.Requested || policy.TooOld(p.WrittenMs, nowMs) || policy.ExceededBy(p.LaterBytes)
}

// JudgeSupersededStray decides on a stray that has the offsets from start up to end, and whose partition still exists. Two logs with the same leader epoch
// at an offset are identical up to that offset, so the stray is redundant if its last record is committed in the leader's log and the leader starts no later.
func JudgeSupersededStray(s Stray, start, end kafka.Offset, a Assignment, leader LeaderLog) StrayVerdict {
	switch {
	case !MayBeSuperseded(s, a):
		return KeepStray
	case s.LastEpoch == kafka.NoEpoch:
		return RemoveStray
	case leader.EpochEnd.Offset == kafka.NoOffset:
		return KeepStray
	case leader.EpochEnd.Epoch != s.LastEpoch || leader.EpochEnd.Offset < end:
		return KeepUniqueStray
	case leader.HighWatermark < end, leader.Start == kafka.NoOffset:
		return KeepStray
	case start < min(leader.Start, end) && !planted.Is(planted.RemoveStrayWithPrefix):
		return RemoveStrayIfExpired
	}
	return RemoveStray
}

// MayRemoveRetained reports whether the retained log of a deleted topic may be removed, because its window has ended or its disk space is needed.
// promised is true from the start of a restore until confirmed metadata shows that the restore does not rely on the log. No timer ends that state,
// because the broker may be the only in-sync replica of a restored topic that it has not learned of yet.
func MayRemoveRetained(promised bool) bool { return !promised }

// Limits on set-aside records that are not known to have been committed. Copies of committed records have none.
const (
	// SetAsideRetentionMs leaves time to investigate an incident that happened before a weekend.
	SetAsideRetentionMs = 72 * 3_600_000
	// setAsideRetentionOnLowDiskMs applies while the log directory rejects produce requests for lack of space.
	setAsideRetentionOnLowDiskMs = 3_600_000
	// MaxSetAsidePerPartition bounds the files that a broker in a restart loop can create.
	MaxSetAsidePerPartition = 8
)

// SetAsideCopy is what the rules need to know about a copy of truncated records.
type SetAsideCopy struct {
	Committed bool
	// AgeMs is how long the broker has run since it made the copy. It comes from a monotonic clock, so a wrong wall clock expires nothing.
	AgeMs int64
	// Newer is the number of later copies of the same partition that are not known to have been committed.
	Newer      int
	LowOnSpace bool
}

// Expired reports whether the copy may be deleted.
func (c SetAsideCopy) Expired() bool {
	return !c.Committed && (c.AgeMs >= aging.ScaleMs(SetAsideRetentionMs) || c.LowOnSpace && c.AgeMs >= aging.ScaleMs(setAsideRetentionOnLowDiskMs) ||
		c.Newer >= MaxSetAsidePerPartition)
}
