package storage

import (
	"sync"
	"sync/atomic"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// deletions is a log's deletion state, and its part in a disagreement with other replicas about the log start offset. Every change of the log start
// offset passes through changeDeletions or storeLoweredStart. Unless a field says otherwise, l.appending guards it.
type deletions struct {
	// state is replaced before the log start offset rises, so a reader that loads the offset first never misses its proof.
	state atomic.Pointer[deletion.State]
	file  deletionsFile
	// adopted is false while Open has not completed the state yet.
	adopted bool

	// claim is the lowest claim above the log start offset, or 0. Every retention check decides it again, because the other replica may be idle or down
	// and need not repeat it. retains is the claim that the last check refuted, or 0.
	claim   kafka.Offset
	retains atomic.Int64
	gap     atomic.Uint32 // a deletion.Gap

	foreignEnd atomic.Int64 // see ForeignEnd

	readerLock sync.Mutex // guards slowest; no other lock is acquired under it
	slowest    deletion.SlowestReader
}

// deletionState returns the current state. It acquires no lock.
func (l *Log) deletionState() deletion.State {
	start := l.LogStart()
	return l.deletions.state.Load().StartingAt(start)
}

// DeletionNote returns what this replica tells others about its deletions. It acquires no lock.
func (l *Log) DeletionNote() deletion.Note {
	return deletion.Note{State: l.deletionState(), Defaults: l.config.Load().Defaults, Retains: kafka.Offset(l.deletions.retains.Load())}
}

// ProvenStart returns the offset below which the records are known to have been rightly deleted. It is at most LogStart.
func (l *Log) ProvenStart() kafka.Offset { return l.deletionState().Proven() }

// ForeignEnd returns the offset below which Apache Kafka or an earlier release may have compacted the records without leaving evidence. It covers a log that
// was opened without a manifest, and the gaps that the log has fetched since it was opened. It is not stored.
func (l *Log) ForeignEnd() kafka.Offset { return kafka.Offset(l.deletions.foreignEnd.Load()) }

// PrefixGap returns why the log lacks records that another replica retains.
func (l *Log) PrefixGap() deletion.Gap { return deletion.Gap(l.deletions.gap.Load()) }

// Claimed reports whether another replica has started later than this log without a proof, since this log's start offset last changed.
func (l *Log) Claimed() bool {
	l.appending.Lock()
	defer l.appending.Unlock()
	return l.deletions.claim > 0
}

// DeleteRecordsTo durably advances the log start offset for an explicit request, and returns the resulting value. Earlier records can no longer be read,
// and DeleteOldSegments removes the segments that lie entirely below the new offset. An offset above the high watermark causes OFFSET_OUT_OF_RANGE.
func (l *Log) DeleteRecordsTo(to kafka.Offset) (kafka.Offset, error) {
	return l.deleteRecords(to, false)
}

// deleteRecords implements DeleteRecordsTo. If withStartFile is true, it writes the start file even if the log start offset does not change.
func (l *Log) deleteRecords(to kafka.Offset, withStartFile bool) (kafka.Offset, error) {
	stored, err := l.requestDeletion(to, withStartFile)
	if err != nil || !stored.unsynced {
		return l.LogStart(), err
	}
	// Kafka Streams sends DeleteRecords for busy partitions all the time, so appends must not wait for this fsync.
	err = l.dir.Sync()
	l.appending.Lock()
	defer l.appending.Unlock()
	if closed := l.check(); closed != nil { // The directory may have been renamed.
		return 0, closed
	}
	if err != nil {
		return 0, l.fail(err)
	}
	if l.deletions.file == stored {
		l.deletions.file.unsynced = false
	}
	return l.LogStart(), nil
}

// requestDeletion advances the log start offset, and returns the file that must be made durable.
func (l *Log) requestDeletion(to kafka.Offset, withStartFile bool) (deletionsFile, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return deletionsFile{}, err
	}
	if hw := l.HighWatermark(); to > hw {
		return deletionsFile{}, errcode.New(errcode.OffsetOutOfRange, "offset %d of %s is above the high watermark %d", to, l.options.Partition, hw)
	}
	var err error
	if withStartFile && !l.fresh() {
		err = l.saveStart(max(to, l.LogStart()))
	}
	if err == nil {
		err = l.changeDeletions(l.deletionState().Request(deletion.Proof{Offset: to, Epoch: l.LatestEpoch()}))
	}
	if err != nil {
		return deletionsFile{}, l.fail(err)
	}
	return l.deletions.file, nil
}

// LearnDeletions applies the note of another replica whose log matches this one. It does not wait for an fsync unless the log is tiered, because
// the other replica retains the proof.
func (l *Log) LearnDeletions(peer deletion.Note, from deletion.Sender) (deletion.Lesson, error) {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return deletion.Lesson{}, err
	}
	lesson := deletion.Replica{
		Note: l.DeletionNote(), Limit: l.HighWatermark(), LatestEpoch: l.LatestEpoch(),
		EpochEnd: func(epoch kafka.LeaderEpoch) kafka.Offset { _, end := l.EpochEnd(epoch); return end },
	}.Learn(peer, from)
	if err := l.changeDeletions(lesson.State); err != nil {
		return lesson, l.fail(err)
	}
	d := &l.deletions
	if lesson.Claim > 0 && (d.claim == 0 || lesson.Claim < d.claim) {
		if d.claim = lesson.Claim; l.options.NeedsRetention != nil {
			l.options.NeedsRetention()
		}
	}
	switch {
	case lesson.Gap != deletion.NoGap:
		if d.gap.Store(uint32(lesson.Gap)); l.options.NeedsRepair != nil {
			l.options.NeedsRepair()
		}
	case from != deletion.FromFollower && peer.Start >= l.LogStart(): // Only the leader can supply a prefix.
		d.gap.Store(uint32(deletion.NoGap))
	}
	return lesson, nil
}

// SettleStart proves the log start offset up to an offset below which no replica has records, so that nothing is left to protect.
func (l *Log) SettleStart(lowest kafka.Offset) error {
	if lowest >= l.LogStart() {
		l.deletions.gap.Store(uint32(deletion.NoGap))
	}
	if lowest <= l.ProvenStart() {
		return nil
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	if err := l.changeDeletions(l.deletionState().Settle(lowest)); err != nil {
		return l.fail(err)
	}
	return nil
}

// CopyDeletions gives the future log of a move the deletion state of its source, as far as the high watermark allows.
func (l *Log) CopyDeletions(source *Log) error {
	want := source.deletionState()
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil || want.Start > l.HighWatermark() || want.Start < l.LogStart() {
		return err
	}
	want.LateEpochStart = max(want.LateEpochStart, l.deletionState().LateEpochStart)
	if err := l.changeDeletions(want); err != nil {
		return l.fail(err)
	}
	return nil
}

// RecordLateEpochStart durably records where the batches that are about to be appended start a leader epoch after a gap. Only batches below committed count,
// because compaction leaves no gap before any other. Every gap also raises ForeignEnd.
func (l *Log) RecordLateEpochStart(records []byte, committed kafka.Offset) error {
	late, next, epoch := kafka.Offset(0), l.LogEnd(), kafka.NoEpoch
	if l.active().size.Load() == 0 && l.LocalStart() < next {
		next-- // A crash or a truncation may have emptied a segment that follows a gap.
	}
	for v, err := range batch.All(records) {
		if err != nil || v.BaseOffset() >= committed { // The append reports an error.
			break
		}
		if v.BaseOffset() > max(next, l.LogEnd()) {
			l.deletions.foreignEnd.Store(int64(v.BaseOffset()))
		}
		if v.BaseOffset() > next && v.Epoch() > max(epoch, l.LatestEpoch()) {
			late = v.BaseOffset()
		}
		next, epoch = v.EndOffset(), v.Epoch()
	}
	if late == 0 {
		return nil
	}
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	s := l.deletionState()
	s.LateEpochStart = late
	err := l.changeDeletions(s)
	if err == nil {
		err = l.syncDeletions()
	}
	if err != nil {
		return l.fail(err)
	}
	return nil
}

// InheritPurge durably takes over the purge of the leader from which an empty log is about to be filled.
func (l *Log) InheritPurge(p deletion.Purge) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	if err := l.setPurge(p); err != nil {
		return l.fail(err)
	}
	return nil
}

// setPurge durably replaces the log's purge. l.appending must be held.
func (l *Log) setPurge(p deletion.Purge) error {
	s := l.deletionState()
	s.Purge = p
	return l.setDeletions(s)
}

// setDeletions durably replaces the state with one that has the same log start offset. l.appending must be held.
func (l *Log) setDeletions(s deletion.State) error {
	l.deletions.state.Store(&s)
	if err := l.saveDeletions(s); err != nil {
		return err
	}
	return l.syncDeletions()
}

// RecordLaggingFetch records that another replica has fetched committed records from an offset, which postpones purges. nowMs is a monotonic time.
func (l *Log) RecordLaggingFetch(offset kafka.Offset, nowMs int64) {
	l.deletions.readerLock.Lock()
	defer l.deletions.readerLock.Unlock()
	l.deletions.slowest.Fetched(offset, nowMs)
}

// ExpireLaggingFetches forgets the replicas that no longer fetch committed records. The owner calls it before Compact.
func (l *Log) ExpireLaggingFetches(nowMs int64) {
	l.deletions.readerLock.Lock()
	defer l.deletions.readerLock.Unlock()
	l.deletions.slowest.Expire(nowMs)
}

// purgeLimit returns the offset below which compaction may remove tombstones and transaction markers.
func (l *Log) purgeLimit() kafka.Offset {
	l.deletions.readerLock.Lock()
	defer l.deletions.readerLock.Unlock()
	return l.deletionState().Purge.Limit(l.LogEnd(), l.deletions.slowest)
}

// changeDeletions makes next the state, and raises the log start offset to next.Start. l.appending must be held.
func (l *Log) changeDeletions(next deletion.State) error {
	old := l.deletionState()
	if next == old {
		return nil
	}
	if next.Start > old.Start {
		if err := l.saveStartIfTiered(next.Start); err != nil {
			return err
		}
		l.forgetClaim()
	}
	// Deleting records must work on a full disk. Without the file, the log falls back on the checkpoint, which may be older and has no proofs.
	if err := l.saveDeletions(next); err != nil && !vfs.Exhausted(err) {
		return err
	}
	l.deletions.state.Store(&next)
	if next.Start > old.Start || next.Proven() > old.Proven() && !next.InDoubt() {
		l.deletions.gap.Store(uint32(deletion.NoGap))
	}
	l.publishStart(next.Start)
	return nil
}

// forgetClaim drops the claim of a log whose range changes. That change also makes the other replica repeat a claim that still stands. l.appending must be
// held.
func (l *Log) forgetClaim() {
	l.deletions.claim = 0
	l.deletions.retains.Store(0)
}

// moveStart advances the log start offset without a proof. A failure takes the log offline. l.appending must be held.
func (l *Log) moveStart(to kafka.Offset) {
	s := l.deletionState()
	s.Start = max(s.Start, to)
	if err := l.changeDeletions(s); err != nil {
		_ = l.fail(err) // The owner is notified.
	}
}

// publishStart hides the records below an offset. l.appending must be held.
func (l *Log) publishStart(to kafka.Offset) {
	if to <= l.LogStart() {
		return
	}
	l.start.Store(int64(to))
	l.epochLock.Lock()
	l.newEpochs = l.epochs.TruncateStart(to) || l.newEpochs
	l.epochLock.Unlock()
	l.producing.Lock()
	defer l.producing.Unlock()
	l.producers.LogStart(to)
	l.publishUnstable()
}

// lowerDeletions durably withdraws everything that the state says about the offsets from end on, which are being truncated. l.appending must be held.
func (l *Log) lowerDeletions(end kafka.Offset) error {
	l.forgetClaim()
	old := l.deletionState()
	next := old.Truncate(end)
	next.Compaction = old.Compaction.Truncate(old.Start, end, l.purgeSalt(l.options.NowMs))
	if next == old {
		return nil
	}
	l.deletions.gap.Store(uint32(deletion.NoGap))
	return l.storeDeletions(next)
}

// storeDeletions durably replaces the state, for a truncation. A full disk is an error, and leaves the stored state unchanged. l.appending must be held.
func (l *Log) storeDeletions(s deletion.State) error {
	if err := l.writeDeletions(s); err != nil {
		return err
	}
	l.deletions.state.Store(&s)
	return l.syncDeletions()
}

// storeLoweredStart durably stores start if it is below oldStart. All records must be durably gone, and none may have been added. After a crash or an error
// before that, the log is empty and starts at oldStart, and the replica fetches the missing prefix. Even an empty state is stored, because the checkpoint
// would otherwise hide the next records after a crash. l.appending must be held.
func (l *Log) storeLoweredStart(oldStart, start kafka.Offset) error {
	if start >= oldStart {
		return nil
	}
	l.deletions.gap.Store(uint32(deletion.NoGap))
	s := l.deletionState().Truncate(start)
	s.Compaction = deletion.Compaction{}
	return l.storeDeletions(s)
}

// TopicConfirmed reports whether ConfirmTopic has been called. Until then, the log's config must not delete anything.
func (l *Log) TopicConfirmed() bool { return l.topicConfirmed.Load() }
