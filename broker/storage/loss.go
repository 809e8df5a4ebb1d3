package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Loss is evidence that a replica no longer has records that it once had. The controllers may still count the replica as
// in sync or eligible, so the broker must not serve it until they know (docs/internals/design/0008-serving-without-quorum.md).
type Loss struct {
	// Reason describes the evidence for an operator.
	Reason string
	// Suspected is true if another program changed the files, and it is unknown whether records are missing.
	Suspected bool
	// Running is true if this process has already served the replica.
	Running bool
}

// Loss returns what was found missing when the log was opened, or nil.
func (l *Log) Loss() *Loss { return l.loss }

// SuspectLoss records the owner's evidence that another program changed the files, and reports it to Options.Lost, which must be set. The owner may
// call it only after Open and before it shares the log.
func (l *Log) SuspectLoss(reason string) {
	l.loss = &Loss{Reason: reason, Suspected: true}
	l.options.Lost(*l.loss)
}

// HasSegmentFile reports whether the log has a segment on disk. The owner may call it only before it shares the log.
func (l *Log) HasSegmentFile() bool { return !l.fresh() }

// RestoredNs returns the inode change time that the last segment had at Open if something other than a write, such as a restore from a backup,
// changed that file last. Otherwise it returns 0.
func (l *Log) RestoredNs() int64 { return l.restoredNs }

// verify compares a log that was just loaded with its checkpoints and its segment list. It reports a loss before it
// rewrites the list, so that a crash cannot remove the evidence before the owner has recorded the loss.
func (l *Log) verify() error {
	if l.options.Lost == nil {
		return nil
	}
	l.reportLoss(l.lossReason())
	// Above a stale recovery point, recovery would trust new records that were never flushed.
	if o := &l.options; l.LogEnd() < o.RecoveryPoint && o.LowerRecoveryPoint != nil {
		if err := o.LowerRecoveryPoint(l, l.RecoveryPoint()); err != nil {
			return err
		}
	}
	return l.relist()
}

// reportLoss tells the owner about the first evidence of a loss. An empty reason does nothing.
func (l *Log) reportLoss(reason string) {
	if reason != "" && l.loss == nil && l.options.Lost != nil && !planted.Is(planted.TrustLostLog) {
		l.loss = &Loss{Reason: reason}
		l.options.Lost(*l.loss)
	}
}

// restartAfterLoss empties a log that ends before its log start offset. All records that remain have been deleted. A proven offset is stored without a
// flush of the records below it, so their absence alone is no loss. verify still compares the log with its other checkpoints.
func (l *Log) restartAfterLoss(end kafka.Offset) error {
	if l.deletions.file.state.Proven() < l.options.LogStart {
		l.reportLoss(fmt.Sprintf("the log ends at offset %d, before its log start offset %d", end, l.options.LogStart))
	}
	if err := l.startAt(l.options.LogStart); err != nil {
		return err
	}
	return l.initOffsets(l.options.LogStart)
}

// restoredNs returns the inode change time of a file if it differs from the modification time, and otherwise 0. A write
// sets both to the same value, and a restore that preserves the modification time does not.
func restoredNs(info fs.FileInfo) int64 {
	if changed := vfs.ChangedNs(info); changed != info.ModTime().UnixNano() {
		return changed
	}
	return 0
}

// lossReason returns the evidence that the log has lost records, or "" if there is none.
func (l *Log) lossReason() string {
	o, end := &l.options, l.LogEnd()
	if gap, ok := l.Gap(); ok {
		return fmt.Sprintf("the log is incomplete from offset %d", gap)
	}
	if expected := max(o.RecoveryPoint, o.HighWatermark); end < expected {
		return fmt.Sprintf("the log ends at offset %d, but it had reached at least offset %d", end, expected)
	}
	if listed := l.list.bases; len(listed) > 0 && listed[len(listed)-1] > l.active().base {
		return fmt.Sprintf("segment %s is missing", logfile.Name(listed[len(listed)-1], logfile.Log))
	}
	if o.HadSegments && l.fresh() {
		return "the partition directory has no segments"
	}
	return ""
}

// Gap returns the offset from which the log is incomplete although it has later records, and whether there is one.
// The gap is durable. It remains until AcceptGap is called or the log is replaced.
func (l *Log) Gap() (kafka.Offset, bool) {
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	return l.list.gap, l.list.hasGap
}

// MarkGap durably records that the records from an offset on do not continue the partition's history.
func (l *Log) MarkGap(at kafka.Offset) error {
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	l.list.lowerGap(at)
	return l.list.replace()
}

// AcceptGap durably makes the records that remain the partition's history. A replica calls it when it becomes leader.
func (l *Log) AcceptGap() error {
	l.list.mu.Lock()
	defer l.list.mu.Unlock()
	l.list.gap, l.list.hasGap = 0, false
	return l.list.replace()
}

// IntactEnd returns the end of the log's intact prefix and the latest leader epochs that start in that prefix. Elections
// compare replicas by it. A log that lacks its first records has no such prefix. It reports its end offset without an
// epoch, which ranks above an empty log and below every intact one.
func (l *Log) IntactEnd() (kafka.EpochOffset, []kafka.EpochStart) {
	gap, ok := l.Gap()
	if !ok {
		return kafka.EpochOffset{Epoch: l.LatestEpoch(), Offset: l.LogEnd()}, l.RecentEpochs()
	}
	if gap <= l.LogStart() {
		return kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: l.LogEnd()}, nil
	}
	epochs := slices.DeleteFunc(l.RecentEpochs(), func(e kafka.EpochStart) bool { return e.Start >= gap })
	return kafka.EpochOffset{Epoch: l.EpochAt(gap - 1), Offset: gap}, epochs
}

// maxPartialBatch limits how many bytes endsInsideBatch reads, unless max.message.bytes is larger. A longer remainder is treated as corruption.
const maxPartialBatch = 16 << 20

// endsInsideBatch reports whether err means that the segment file was truncated in the middle of a batch. A corrupt
// length field causes the same error, but then the batch is complete or another batch follows it, and recovery must not
// discard those bytes.
func (l *Log) endsInsideBatch(s *segment, err error) bool {
	var where *batchscan.Error
	if l.options.Lost == nil || !errors.Is(err, batch.ErrShort) || !errors.As(err, &where) {
		return false
	}
	n := s.size.Load() - where.Position
	if n < batch.HeaderSize || n > max(maxPartialBatch, l.Config().MaxMessageBytes) {
		return n < batch.HeaderSize
	}
	f, err := s.log.Acquire()
	if err != nil {
		return false
	}
	defer s.log.Release()
	rest := make([]byte, n)
	if read, _ := f.ReadAt(rest, where.Position); read < len(rest) {
		return false
	}
	nextBase := binary.BigEndian.AppendUint64(nil, uint64(batch.View(rest).LastOffset()+1))
	return !batchscan.ChecksumMatches(rest) && !containsHeader(rest, nextBase)
}

// containsHeader reports whether a batch with an encoded base offset follows the one at the start of data. The offset alone may be the value of a record, so
// the second batch must be complete, or the first one must end there according to its CRC.
func containsHeader(data, base []byte) bool {
	const maxChecksums = 16
	for at, tries := batch.HeaderSize, 0; ; at, tries = at+1, tries+1 {
		i := bytes.Index(data[at:], base)
		if at += i; i < 0 {
			return false
		}
		if _, _, err := batch.Next(data[at:]); err == nil || tries < maxChecksums && batchscan.ChecksumMatches(data[:at]) {
			return true
		}
	}
}

// relist makes the segment list match a log that was just loaded.
func (l *Log) relist() error {
	all := *l.segments.Load()
	var bases []kafka.Offset
	for i, s := range all {
		if s.size.Load() > 0 || s.corrupt() || i == len(all)-1 && !l.fresh() {
			bases = append(bases, s.base)
		}
	}
	return l.list.reset(bases, l.rollMarkers.Len() > 0)
}
