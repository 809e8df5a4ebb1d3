package core

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Follower makes a follower's decisions about its log: what to fetch from the leader, and what to truncate before appending (truncation on fetch from
// KIP-595, as in Apache Kafka's AbstractFetcherThread). It holds the leader epoch in which it fetches. The log's offsets and epochs are passed in as
// values, because the log is their source of truth.
//
// A Follower is not safe for concurrent use.
type Follower struct {
	epoch kafka.LeaderEpoch
	// stopped is true if the leader knows a newer epoch. Nothing is fetched until the image also has a newer epoch.
	stopped bool
	// stale is true if the log may have missed a purge of this epoch's leader, or is overcompacted. Nothing is appended until the log has been replaced. The
	// follower still fetches, because DeleteRecords waits for its log start offset.
	stale  bool
	leader deletion.LeaderView
	// leaderLoss is the deletion.Compaction.LossID in the leader's latest note. Apache Kafka sends no notes.
	leaderLoss  uint32
	leaderNotes bool
	// committed is the high watermark in the leader's latest response.
	committed kafka.Offset
	// caughtUp is true once the log has reached that high watermark in this epoch.
	caughtUp bool
	// rebuilds counts the replacements of the log.
	rebuilds uint32
}

// NewFollower returns a follower for the given leader epoch.
func NewFollower(epoch kafka.LeaderEpoch) *Follower {
	return &Follower{epoch: epoch}
}

// Epoch returns the leader epoch in which the follower fetches.
func (f *Follower) Epoch() kafka.LeaderEpoch { return f.epoch }

// Elected records a new leader epoch from the image. An epoch that is not newer is ignored.
func (f *Follower) Elected(epoch kafka.LeaderEpoch) {
	if epoch > f.epoch {
		*f = Follower{epoch: epoch}
	}
}

// Stale reports whether the log must be replaced with a copy of the leader's. It does not diverge from the leader's log.
func (f *Follower) Stale() bool { return f.stale }

// Matched reports whether this epoch's leader has confirmed that the follower's log is a prefix of its own.
func (f *Follower) Matched() bool { return f.leader.Known() }

// CatchingUp reports whether this epoch's leader has confirmed that the follower's log is a prefix of its own, and has always had a higher high watermark.
// That leader cannot have added the follower to the ISR.
func (f *Follower) CatchingUp() bool { return f.Matched() && !f.caughtUp }

// HasCaughtUp reports whether the log has reached the leader's high watermark in this epoch, so that the leader may have added the follower to the ISR.
func (f *Follower) HasCaughtUp() bool { return f.caughtUp }

// reach records that the log ends at the given offset.
func (f *Follower) reach(end kafka.Offset) {
	f.caughtUp = f.caughtUp || f.leader.Known() && end >= f.committed
}

// RetainsMore reports whether a log with the given start offset has declined to adopt its leader's higher one.
func (f *Follower) RetainsMore(logStart kafka.Offset) bool { return f.leader.Claims(logStart) }

// Rebuilt records that the log has been replaced.
func (f *Follower) Rebuilt() {
	f.stale, f.leader = false, deletion.LeaderView{}
	f.rebuilds++
}

// Position describes the end of a follower's log.
type Position struct {
	End, HighWatermark kafka.Offset
	// LogStart is the log start offset, which may be in remote storage.
	LogStart kafka.Offset
	// LastEpoch is the epoch of the last record, or kafka.NoEpoch if the log is empty.
	LastEpoch kafka.LeaderEpoch
	// Tiered is true if the log uses tiered storage.
	Tiered bool
	// Empty is true if the log has no local records.
	Empty bool
	Note  deletion.Note
}

// FetchRequest is a follower's fetch request for one partition.
type FetchRequest struct {
	Offset, LogStart kafka.Offset
	// Note is sent only if Noted is true.
	Note  deletion.Note
	Noted bool
	// LeaderEpoch is the current leader epoch as known to the follower, and LastEpoch is the epoch of its last record.
	LeaderEpoch, LastEpoch kafka.LeaderEpoch
	// rebuilds keeps a divergence from applying to a log that has replaced the diverged one, and can have the same end.
	rebuilds uint32
}

// NextFetch returns the next fetch request. It returns false if nothing may be fetched until the image has a newer epoch.
func (f *Follower) NextFetch(at Position) (FetchRequest, bool) {
	f.reach(at.End)
	q := FetchRequest{Offset: at.End, LogStart: at.LogStart, LeaderEpoch: f.epoch, LastEpoch: at.LastEpoch, rebuilds: f.rebuilds}
	if at.Note.FollowerSends(f.leader) || f.lacksValues(at.Note) || at.End < at.Note.Compaction.End {
		q.Note, q.Noted = at.Note, true
	}
	return q, !f.stopped
}

// lacksValues reports whether a log is overcompacted, and is not known to share that loss with the leader.
func (f *Follower) lacksValues(own deletion.Note) bool {
	return own.Overcompacted() && own.Compaction.LossID != f.leaderLoss
}

// LeaderReportsLosses reports whether a copy of the leader's log would show that it is overcompacted.
func (f *Follower) LeaderReportsLosses() bool { return f.leaderNotes }

// Ineligible reports whether a log may lack values that the leader has, unless the leader needs it in the ISR to commit the affected records.
func (f *Follower) Ineligible(own deletion.Note) bool {
	return own.Overcompacted() && f.stale || f.lacksValues(own) && !f.leader.Known()
}

// NeededToCommit reports whether an overcompacted log cannot be rebuilt until the leader's high watermark advances.
func (f *Follower) NeededToCommit(own deletion.Note) bool {
	return f.lacksValues(own) && !f.Ineligible(own)
}

// FetchResponse is the leader's response to a fetch request.
type FetchResponse struct {
	// Fenced means FENCED_LEADER_EPOCH. OutOfRange means OFFSET_OUT_OF_RANGE, in which case LogStart and LogEnd hold the offsets that the follower then
	// queried from the leader.
	Fenced, OutOfRange bool
	// Diverging is the diverging epoch with its end offset. Its epoch is kafka.NoEpoch if the logs do not diverge.
	Diverging kafka.EpochOffset
	// HighWatermark, LogStart and LogEnd are the leader's offsets. LogEnd is set only with OutOfRange.
	HighWatermark, LogStart, LogEnd kafka.Offset
	// Records is true if the response contains records.
	Records bool
	// Note is nil if the response has none.
	Note *deletion.Note
	Gaps Gaps
	// ArrivalMs is a time by which the records had reached the cluster, or 0 if they are recent or the leader does not tell.
	ArrivalMs int64
}

// LogChange is the change that a follower makes to its log for a fetch response.
type LogChange struct {
	// Truncate truncates the log and its leader epoch cache to To. Restart discards the whole log and restarts it at To.
	Truncate, Restart bool
	To                kafka.Offset
	// Discards classifies the records that the change removes from DiscardsFrom on. Unless they are Uncommitted, a durable copy must be made first. Restart
	// needs no copy of the records whose deletion the leader has proven.
	Discards     Commitment
	DiscardsFrom kafka.Offset
	// Purge, unless it is nil, durably replaces the log's purge before anything is appended.
	Purge *deletion.Purge
	// Rebuild reports that the follower has become Stale.
	Rebuild bool
	// Append appends the response's batches whose leader epoch is at most UpToEpoch. A batch with a later epoch comes from a leader that deposed the
	// sender, and may still be truncated there.
	Append    bool
	UpToEpoch kafka.LeaderEpoch
	// Gaps tells which gaps those batches may have.
	Gaps Gaps
	// ArrivalMs is copied from the response.
	ArrivalMs int64
	// HighWatermark is the value to adopt, limited to the range of the local log.
	HighWatermark kafka.Offset
	// Note is applied to the log last, and is the only way in which the leader advances its log start offset. It may be nil.
	Note *deletion.Note
}

// EpochEnd returns the largest leader epoch in the follower's own log that is not greater than the given one, and its end offset. It returns
// kafka.NoEpoch if the log does not reach back that far.
type EpochEnd func(kafka.LeaderEpoch) kafka.EpochOffset

// HandleResponse decides how to apply the response to a fetch request. ok is false if there is
// nothing to do: the epoch or log end has changed since the request was built, the leader knows a newer epoch, or the offset is back in range.
func (f *Follower) HandleResponse(requested FetchRequest, a FetchResponse, at Position, ends EpochEnd) (d LogChange, ok bool) {
	f.leaderNotes = f.leaderNotes || a.Note != nil && requested.LeaderEpoch == f.epoch
	if a.Note == nil && (a.LogStart > requested.LogStart || requested.Noted && a.LogStart > requested.Note.Proven()) {
		a.Note = new(deletion.LegacyNote(a.LogStart, f.epoch))
	}
	switch {
	case requested.LeaderEpoch != f.epoch || f.stopped || requested.Offset != at.End,
		requested.rebuilds != f.rebuilds && a.Diverging.Epoch != kafka.NoEpoch:
		return LogChange{}, false
	case a.Fenced:
		f.stopped = true
		return LogChange{}, false
	case a.OutOfRange:
		return f.outOfRange(a, at, ends)
	case a.Diverging.Epoch != kafka.NoEpoch:
		// Truncate even if no record is removed, so that a broker that led an epoch without writing a record drops that epoch from its cache.
		to := truncation(a.Diverging, at, ends)
		if planted.Is(planted.TruncateToHighWatermark) {
			to = min(to, at.HighWatermark)
		} else if planted.Is(planted.NeverTruncate) {
			to = at.End
		}
		return f.truncate(to, at), true
	case at.Tiered && MaySkipTiered(a, at) && 0 <= a.LogStart && a.LogStart < at.LogStart:
		// After an unclean election, the leader can have new records below the start of this empty log. If this replica kept its log start offset, it
		// would delete their remote segments when it becomes the leader.
		return restartAt(a.LogStart), true
	case a.LogStart == at.End && at.HighWatermark < at.End && at.LastEpoch < f.epoch && !at.Empty:
		// The leader has forgotten the epochs below its log start offset, so it cannot tell whether the records above this replica's high watermark have
		// diverged. They must not count as committed, and they may end inside the leader's first batch.
		return skipTo(a, at, ends), true
	case !f.leader.Known() && a.Note != nil && at.HighWatermark < at.End && at.End <= a.Note.LateEpochStart:
		// The leader cannot tell whether these records have diverged either. This replica lacks a later, committed batch, so no election relies on them.
		return f.truncate(at.HighWatermark, at), true
	default:
		return f.follow(requested, a, at), true
	}
}

// follow handles a response at an offset where the two logs match.
func (f *Follower) follow(requested FetchRequest, a FetchResponse, at Position) LogChange {
	f.leader, f.committed = deletion.ViewOf(a.LogStart, a.Note), a.HighWatermark
	f.reach(at.End)
	d := LogChange{Append: a.Records, UpToEpoch: f.epoch, Gaps: a.Gaps, ArrivalMs: a.ArrivalMs, HighWatermark: a.HighWatermark, Note: a.Note}
	next := deletion.Continue
	if a.Note != nil {
		next = at.Note.Purge.Follow(a.Note.Purge, at.End, at.Empty)
		f.leaderLoss = a.Note.Compaction.LossID
	}
	// A copy fetches only committed records, and the leader may need this follower to commit the affected ones.
	if requested.Noted && f.lacksValues(at.Note) && a.HighWatermark >= min(at.Note.Compaction.LossEnd, at.End) {
		next = deletion.Rebuild
	}
	switch next {
	case deletion.Refetch:
		d.Append = false
	case deletion.Rebuild:
		d.Append, d.Rebuild, f.stale = false, !f.stale, true
	case deletion.Inherit:
		f.stale = false
		d.Purge = &a.Note.Purge
	case deletion.Continue:
		f.stale = false
		// These records may include some that the log's earlier source has removed. That source must not continue the log past their tombstones.
		if own := at.Note.Purge; d.Append && own.End > at.End && (a.Note == nil || a.Note.Purge != own) {
			d.Purge = new(own.Below(at.End))
		}
	}
	return d
}

// skipTo restarts a log that ends before the leader's log start offset.
func skipTo(a FetchResponse, at Position, ends EpochEnd) LogChange {
	d := restartAt(a.LogStart)
	own := deletion.Replica{Note: at.Note, Limit: at.End, LatestEpoch: at.LastEpoch, EpochEnd: func(e kafka.LeaderEpoch) kafka.Offset { return ends(e).Offset }}
	var note deletion.Note
	if d.Note = a.Note; d.Note != nil {
		note = *d.Note
	}
	d.DiscardsFrom = own.Learn(note, deletion.FromLeader).State.Start
	if d.DiscardsFrom >= at.End || planted.Is(planted.DropUnprovenPrefix) {
		return d
	}
	d.Discards = CommitmentFrom(d.DiscardsFrom, at.End) // The leader has moved past these records, so they were committed.
	if own.EpochEnd = func(kafka.LeaderEpoch) kafka.Offset { return kafka.NoOffset }; own.Learn(note, deletion.FromLeader).State.Start >= at.End {
		d.Discards = commitment(d.DiscardsFrom, at) // The proof covers these offsets in an earlier epoch, so the records have diverged.
	}
	return d
}

func (f *Follower) truncate(to kafka.Offset, at Position) LogChange {
	return LogChange{Truncate: true, To: to, DiscardsFrom: to, Discards: commitment(to, at), HighWatermark: min(at.HighWatermark, to)}
}

func restartAt(to kafka.Offset) LogChange {
	return LogChange{Restart: true, To: to, HighWatermark: to}
}

// outOfRange handles a log end offset that is outside the leader's log (AbstractFetcherThread.fetchOffsetAndTruncate in Apache Kafka). After an
// unclean election the leader's log may be shorter, and the follower truncates to the leader's log end offset. If the leader has already deleted the
// next records, the follower restarts its log at the leader's log start offset.
func (f *Follower) outOfRange(a FetchResponse, at Position, ends EpochEnd) (LogChange, bool) {
	switch {
	case at.Tiered && a.LogEnd <= at.LogStart && a.LogEnd < at.End:
		// No record remains, and the log must not start above the leader's (see HandleResponse).
		return f.truncate(a.LogStart, at), true
	case a.LogEnd < at.End:
		return f.truncate(a.LogEnd, at), true
	case a.LogStart > at.End:
		return skipTo(a, at, ends), true
	default:
		return LogChange{}, false // the offset is back in range
	}
}

// truncation returns the offset to truncate to (AbstractFetcherThread.getOffsetTruncationState in Apache Kafka). The leader has reported its largest
// epoch that is not greater than the follower's last epoch. The logs have diverged by the end of that epoch in either log. If the follower
// lacks the epoch, the next fetch continues the search. Unlike in Apache Kafka, the result is then at most the leader's log end offset too.
func truncation(leader kafka.EpochOffset, at Position, ends EpochEnd) kafka.Offset {
	own := ends(leader.Epoch)
	if own.Epoch == kafka.NoEpoch || planted.Is(planted.TruncateByLeaderOnly) {
		return min(leader.Offset, at.End)
	}
	return min(own.Offset, leader.Offset, at.End)
}
