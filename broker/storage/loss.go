package storage

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/loss"
)

// Loss is evidence that a replica no longer has records that it once had. The controllers may still count the replica as
// in sync or eligible, so the broker must not serve it until they know (docs/internals/design/0008-serving-without-quorum.md).
type Loss struct {
	// Reason describes the evidence for an operator.
	Reason string
	// Suspected is true if another program changed the files, and it is unknown whether records are missing.
	Suspected bool
	// Running is true if this process has served the replica, and Restored is true if it has restored its topic. Either can have put it in the ISR.
	Running, Restored bool
	// Tail is what the checkpoints show about the lost end of the log of the topic with the ID Topic. It is nil if the files were only replaced, or if the
	// log is known to have been empty. The log's owner sets both, because it has the checkpoints.
	Tail  *loss.Tail
	Topic kafka.TopicID
}

// Loss returns what was found missing when the log was opened, or nil.
func (l *Log) Loss() *Loss { return l.loss }

// SuspectLoss records the owner's evidence that another program changed the files, and reports it to Owner.Lost. The owner may
// call it only after Open and before it shares the log.
func (l *Log) SuspectLoss(reason string) {
	l.loss = &Loss{Reason: reason, Suspected: true}
	l.owner.Lost(*l.loss)
}

// HasSegmentFile reports whether the log has a segment on disk. The owner may call it only before it shares the log.
func (l *Log) HasSegmentFile() bool { return !l.fresh() }

// RestoredNs returns the inode change time that the last segment had at Open if something other than a write, such as a restore from a backup,
// changed that file last. Otherwise it returns 0.
func (l *Log) RestoredNs() int64 { return l.restoredNs }

// Gap returns the offset from which the log is incomplete although it has later records, and whether there is one.
// The gap is durable. It remains until AcceptGap is called or the log is replaced.
func (l *Log) Gap() (kafka.Offset, bool) { return l.dir.manifest.Incomplete() }

// MarkGap durably records that the records from an offset on do not continue the partition's history.
func (l *Log) MarkGap(at kafka.Offset) error {
	l.appending.Lock()
	defer l.appending.Unlock()
	l.dir.manifest.MarkIncomplete(at)
	return l.dir.commit()
}

// AcceptGap durably makes the records that remain the partition's history. A replica calls it when it becomes leader.
func (l *Log) AcceptGap() error {
	l.appending.Lock()
	defer l.appending.Unlock()
	l.dir.manifest.MarkComplete()
	return l.dir.commit()
}

// IntactEnd returns the end of the log's intact prefix and the latest leader epochs that start in that prefix. Elections
// compare replicas by it. A log that lacks its first records has no such prefix. It reports its end offset without an
// epoch, which ranks above an empty log and below every intact one.
func (l *Log) IntactEnd() (kafka.EpochOffset, []kafka.EpochStart) {
	gap, ok := l.Gap()
	if !ok {
		return kafka.EpochOffset{Epoch: l.epochs.Latest(), Offset: l.LogEnd()}, l.epochs.Recent()
	}
	if gap <= l.LogStart() {
		return kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: l.LogEnd()}, nil
	}
	epochs := slices.DeleteFunc(l.epochs.Recent(), func(e kafka.EpochStart) bool { return e.Start >= gap })
	return kafka.EpochOffset{Epoch: l.epochs.At(gap - 1), Offset: gap}, epochs
}

// OpenedManifest returns the last edit that the manifest had before Open changed it.
func (l *Log) OpenedManifest() loss.ManifestEdit {
	return loss.ManifestEdit{ID: uint64(l.dir.opened.ID), Sequence: l.dir.opened.Sequence}
}
