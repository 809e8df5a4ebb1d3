package storage

import (
	"sync"
	"sync/atomic"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/errcode"
)

// The log start offset moves only in this file. A higher offset hides records, and other replicas follow it and delete theirs. Each way to raise it
// therefore leaves evidence, and other replicas follow only the part of the offset that has a proof (ProvenStart).
//
//	Cause                          Function         Tier state          Limit                Evidence
//	A DeleteRecords request        DeleteRecordsTo  Local               The high watermark   A proof of the request
//	The same, or remote retention  AdvanceDurably   Not Local           The high watermark   That proof, after a flush of the earlier records
//	Retention, with a permit       expireBelow      Local or Stranded   The expired records  A proof, unless a full disk cannot wait for a controller
//	Another replica's proof        Learn            Any                 The shared history   That proof. Without one, the offset is only a claim.
//	A log directory move           CopyFrom         Any                 The high watermark   The proofs of the source
//	A refuted presumption          raiseUnproven    Presumed            The first segment    None. The records are already gone.
//
// Retention covers expired segments, the shortening of a segment on a full disk, another replica's claim whose records have all expired here, and the
// remote records of a stranded log.
//
// All of them end in change, which stores the deletion state before it publishes the offset. A tiered log also waits for the fsync, because nothing else could
// tell it where its remote records start.
//
// The offset can also fall, or be replaced, if the records themselves are removed. A truncation below it calls withdraw before it changes a segment,
// lowerStart when the log has its new end, and storeLoweredStart once that is durable. Until the last step, a crash leaves the old offset, so deleted records
// never reappear. A failed truncation restores the old offset for the same reason.
//
// Two cases set the offset directly, with setStart. A log that restarts empty takes the leader's offset. A log that is being opened takes the offset from
// its manifest, but starts at its first segment unless the earlier records are in remote storage.

// Deletions owns the log start offset and the deletion state of a log: what was deleted and why, what compaction has purged, and the log's part in a
// disagreement with other replicas. Package deletion has the rules. Unless a field says otherwise, Log.appending guards it.
type Deletions struct {
	log *Log

	// start is the log start offset. state is replaced before start rises, so a reader that loads the offset first never misses its proof. Both may be read
	// without a lock.
	start atomic.Int64
	state atomic.Pointer[deletion.State]

	// changes counts the stored states, and never repeats a value.
	changes uint64
	// tiered is true if the manifest marks the log as tiered. It may be read without a lock.
	tiered atomic.Bool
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

// current returns the current state. It acquires no lock.
func (d *Deletions) current() deletion.State {
	start := d.log.LogStart()
	return d.state.Load().StartingAt(start)
}

// Note returns what this replica tells others about its deletions. It acquires no lock.
func (d *Deletions) Note() deletion.Note {
	return deletion.Note{State: d.current(), Defaults: d.log.config.Load().Defaults, Retains: kafka.Offset(d.retains.Load())}
}

// ProvenStart returns the offset below which the records are known to have been rightly deleted. It is at most LogStart.
func (d *Deletions) ProvenStart() kafka.Offset { return d.current().Proven() }

// PrefixGap returns why the log lacks records that another replica retains.
func (d *Deletions) PrefixGap() deletion.Gap { return deletion.Gap(d.gap.Load()) }

// Claimed reports whether another replica has started later than this log without a proof, since this log's start offset last changed.
func (d *Deletions) Claimed() bool {
	d.log.appending.Lock()
	defer d.log.appending.Unlock()
	return d.claim > 0
}

// DeleteRecordsTo durably advances the log start offset for an explicit request, and returns the resulting value. Earlier records can no longer be read,
// and DeleteOldSegments removes the segments that lie entirely below the new offset. An offset above the high watermark causes OFFSET_OUT_OF_RANGE.
func (d *Deletions) DeleteRecordsTo(to kafka.Offset) (kafka.Offset, error) {
	return d.deleteRecords(to, false, deletion.State.Request)
}

// Erase carries out a client's DeleteRecords request, which also covers the copies outside the replicas. It is like AdvanceDurably if durably is true, and
// otherwise like DeleteRecordsTo.
func (d *Deletions) Erase(to kafka.Offset, durably bool) error {
	if durably {
		return d.advanceDurably(to, deletion.State.Erase)
	}
	_, err := d.deleteRecords(to, false, deletion.State.Erase)
	return err
}

// requestKind adds a proof to a state.
type requestKind func(deletion.State, deletion.Proof) deletion.State

// AdvanceDurably is like DeleteRecordsTo, but first flushes the records below the offset. A tiered log is also marked as such, even if the log start
// offset does not change. It does no I/O if all that is already durable.
func (d *Deletions) AdvanceDurably(to kafka.Offset) error {
	return d.advanceDurably(to, deletion.State.Request)
}

func (d *Deletions) advanceDurably(to kafka.Offset, kind requestKind) error {
	l := d.log
	if l.RecoveryPoint() < max(to, l.LogStart()) { // A log that ends before its start offset counts as lost.
		if err := l.Flush(); err != nil {
			return err
		}
	}
	_, err := d.deleteRecords(to, !l.tiering.IsLocal(), kind)
	return err
}

// deleteRecords implements DeleteRecordsTo. If tiered is true, it marks the log as tiered even if the log start offset does not change.
func (d *Deletions) deleteRecords(to kafka.Offset, tiered bool, kind requestKind) (kafka.Offset, error) {
	l := d.log
	if err := d.request(to, tiered, kind); err != nil {
		return l.LogStart(), err
	}
	// Kafka Streams sends DeleteRecords for busy partitions all the time, so appends must not wait for this fsync.
	switch err := l.dir.commit(); {
	case err == nil || l.check() != nil:
		return l.LogStart(), l.check()
	case vfs.Exhausted(err): // The log stays online, so that retention can free the space.
		l.owner.Schedule(l, RetentionTask)
		return 0, errcode.New(errcode.KafkaStorageError, "the disk is too full to store the log start offset of %s; try again", l.options.Partition)
	default:
		return 0, l.fail(err)
	}
}

// request advances the log start offset without waiting for an fsync, unless the log is tiered.
func (d *Deletions) request(to kafka.Offset, tiered bool, kind requestKind) error {
	l := d.log
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	if hw := l.HighWatermark(); to > hw {
		return errcode.New(errcode.OffsetOutOfRange, "offset %d of %s is above the high watermark %d", to, l.options.Partition, hw)
	}
	var err error
	if tiered && !l.fresh() {
		err = d.markTiered()
	}
	if err == nil {
		err = d.change(kind(d.current(), deletion.Proof{Offset: to, Epoch: l.epochs.Latest()}))
	}
	if err != nil {
		return l.fail(err)
	}
	return nil
}

// expireBelow advances the log start offset over records that a policy has expired. Log.appending must be held.
func (d *Deletions) expireBelow(end kafka.Offset, policy deletion.Policy, permit deletion.Permit) error {
	if err := d.change(d.current().Expire(deletion.Proof{Offset: end, Epoch: d.log.epochs.Latest()}, policy, permit)); err != nil {
		return d.log.fail(err)
	}
	return nil
}

// Learn applies the note of another replica whose log matches this one. It does not wait for an fsync unless the log is tiered, because
// the other replica retains the proof.
func (d *Deletions) Learn(peer deletion.Note, from deletion.Sender) (deletion.Lesson, error) {
	l := d.log
	l.appending.Lock()
	defer l.appending.Unlock()
	if err := l.check(); err != nil {
		return deletion.Lesson{}, err
	}
	lesson := deletion.Replica{
		Note: d.Note(), Limit: l.HighWatermark(), LatestEpoch: l.epochs.Latest(),
		EpochEnd: func(epoch kafka.LeaderEpoch) kafka.Offset { _, end := l.epochs.End(epoch); return end },
	}.Learn(peer, from)
	if err := d.change(lesson.State); err != nil {
		return lesson, l.fail(err)
	}
	if lesson.Claim > 0 && (d.claim == 0 || lesson.Claim < d.claim) {
		d.claim = lesson.Claim
		l.owner.Schedule(l, RetentionTask)
	}
	switch {
	case lesson.Gap != deletion.NoGap:
		d.gap.Store(uint32(lesson.Gap))
		l.owner.Schedule(l, RepairTask)
	case from != deletion.FromFollower && peer.Start >= l.LogStart(): // Only the leader can supply a prefix.
		d.gap.Store(uint32(deletion.NoGap))
	}
	return lesson, nil
}

// Settle proves the log start offset up to an offset below which no replica has records, so that nothing is left to protect.
func (d *Deletions) Settle(lowest kafka.Offset) error {
	l := d.log
	if lowest >= l.LogStart() {
		d.gap.Store(uint32(deletion.NoGap))
	}
	if lowest <= d.ProvenStart() {
		return nil
	}
	return l.modify(func() error { return d.change(d.current().Settle(lowest)) })
}

// CopyFrom gives the future log of a move the deletion state of its source, as far as the high watermark allows.
func (d *Deletions) CopyFrom(source *Log) error {
	l := d.log
	want := source.deletions.current()
	return l.modify(func() error {
		if want.Start > l.HighWatermark() || want.Start < l.LogStart() {
			return nil
		}
		want.LateEpochStart = max(want.LateEpochStart, d.current().LateEpochStart)
		return d.change(want)
	})
}

// raiseUnproven advances the log start offset without a proof. A failure takes the log offline. Log.appending must be held.
func (d *Deletions) raiseUnproven(to kafka.Offset) {
	s := d.current()
	s.Start = max(s.Start, to)
	if err := d.change(s); err != nil {
		_ = d.log.fail(err) // The owner is notified.
	}
}

// change makes next the state, and raises the log start offset to next.Start. Log.appending must be held.
func (d *Deletions) change(next deletion.State) error {
	old := d.current()
	if next == old {
		return nil
	}
	if err := d.save(next); err != nil {
		return err
	}
	if next.Start > old.Start {
		if !d.log.tiering.IsLocal() {
			if err := d.commitTiered(); err != nil {
				return err
			}
		}
		d.forgetClaim()
	}
	d.state.Store(&next)
	if next.Start > old.Start || next.Proven() > old.Proven() && !next.InDoubt() {
		d.gap.Store(uint32(deletion.NoGap))
	}
	d.publishStart(next.Start)
	return nil
}

// forgetClaim drops the claim of a log whose range changes. That change also makes the other replica repeat a claim that still stands. Log.appending must be
// held.
func (d *Deletions) forgetClaim() {
	d.claim = 0
	d.retains.Store(0)
}

// publishStart hides the records below an offset. Log.appending must be held.
func (d *Deletions) publishStart(to kafka.Offset) {
	if to <= d.log.LogStart() {
		return
	}
	d.start.Store(int64(to))
	d.log.epochs.truncateStart(to)
	d.log.producers.advanceStart(to)
}

// withdraw durably withdraws everything that the state says about the offsets from end on, which are being truncated. Log.appending must be held.
func (d *Deletions) withdraw(end kafka.Offset) error {
	d.forgetClaim()
	old := d.current()
	next := old.Truncate(end)
	next.Compaction = old.Compaction.Truncate(old.Start, end, d.purgeSalt(d.log.options.NowMs))
	if next == old {
		return nil
	}
	d.gap.Store(uint32(deletion.NoGap))
	return d.store(next)
}

// lowerStart lowers the log start offset in memory if a truncation has ended the log below it. The caller completes the change with storeLoweredStart.
// Log.appending must be held.
func (d *Deletions) lowerStart(end kafka.Offset) error {
	if end >= d.log.LogStart() {
		return nil
	}
	if err := d.store(d.current()); err != nil { // The higher offset applies until the truncation is durable.
		return err
	}
	d.setStart(end)
	return nil
}

// storeLoweredStart durably stores start if it is below oldStart. All records must be durably gone, and none may have been added. After a crash or an error
// before that, the log is empty and starts at oldStart, and the replica fetches the missing prefix. Log.appending must be held.
func (d *Deletions) storeLoweredStart(oldStart, start kafka.Offset) error {
	if start >= oldStart {
		return nil
	}
	d.gap.Store(uint32(deletion.NoGap))
	s := d.current().Truncate(start)
	s.Compaction = deletion.Compaction{}
	return d.store(s)
}

// setStart sets the log start offset in memory, for a log that is being opened or truncated. The caller also replaces the epochs and the producer state.
func (d *Deletions) setStart(to kafka.Offset) { d.start.Store(int64(to)) }
