package follower

import (
	"cmp"
	"errors"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// PositionOf returns the position of a follower's log or of a repair copy.
func PositionOf(l *storage.Log) core.Position {
	at := core.Position{End: l.FlushedEnd(), HighWatermark: l.HighWatermark(), LastEpoch: l.Epochs().Latest(), Note: l.Deletions().Note()}
	at.LogStart, at.Tiered, at.Empty = at.Note.Start, l.Config().Tiered, l.LocalStart() == l.LogEnd()
	return at
}

// EpochEndsOf returns the leader epoch lookup of a log.
func EpochEndsOf(l *storage.Log) core.EpochEnd {
	return func(epoch kafka.LeaderEpoch) kafka.EpochOffset {
		found, end := l.Epochs().End(epoch)
		return kafka.EpochOffset{Epoch: found, Offset: end}
	}
}

// ApplyChange carries out a follower's decision on its log or on a repair copy. setHighWatermark is called after the records have changed, and before the log
// start offset advances.
func ApplyChange(l *storage.Log, d core.LogChange, records []byte, nowMs int64, setHighWatermark func()) error {
	source, awaited := deletion.Compaction{}, deletion.Unchecked
	if d.Note != nil {
		source, awaited = d.Note.Compaction, d.Note.Awaited
	}
	var err error
	if d.Purge != nil {
		err = l.Deletions().InheritPurge(*d.Purge)
	}
	switch {
	case err != nil:
	case d.Restart:
		err = l.TruncateFullyAndStartAt(d.To)
	case d.Truncate:
		err = l.TruncateTo(d.To)
	case d.Append:
		records = appendablePrefix(records, d.UpToEpoch)
		if d.Gaps.Known {
			err = l.Gaps().Admit(records, d.Gaps.SparseEnd)
		}
		if err == nil {
			err = AppendCompacted(l, source, awaited, records, d.HighWatermark, min(nowMs, cmp.Or(d.ArrivalMs, nowMs)))
		}
	default:
		err = l.Deletions().InheritCompaction(source, awaited, nil, d.HighWatermark)
	}
	if err != nil {
		return err
	}
	if setHighWatermark(); d.Note != nil {
		_, err = l.Deletions().Learn(*d.Note, deletion.FromLeader)
	}
	return err
}

// AppendCompacted is Append for the records of a log that may have been compacted.
func AppendCompacted(l *storage.Log, source deletion.Compaction, awaited deletion.Presence, records []byte, committed kafka.Offset, nowMs int64) error {
	if err := l.Deletions().InheritCompaction(source, awaited, records, committed); err != nil {
		return err
	}
	return Append(l, records, committed, nowMs)
}

// Append appends batches fetched from a leader. The first batch may start before the start of an empty log, if the leader's log start offset is
// inside that batch. The log is then restarted at the batch's base offset, and its deletions are applied again afterward
// (Partition.doAppendRecordsToFollowerOrFutureReplica in Apache Kafka). committed is the high watermark of the log that the batches were read from.
func Append(l *storage.Log, records []byte, committed kafka.Offset, nowMs int64) error {
	v, _, err := batch.Next(records)
	if err != nil || v.BaseOffset() >= l.LogEnd() || v.EndOffset() <= l.LogEnd() || l.LogStart() != l.LogEnd() {
		return appendBatches(l, records, committed, nowMs)
	}
	own := l.Deletions().Note()
	err = l.TruncateFullyAndStartAt(v.BaseOffset())
	if err == nil {
		err = l.Deletions().InheritPurge(own.Purge)
	}
	if err == nil {
		err = l.Deletions().InheritCompaction(own.Compaction, deletion.Present, records, committed)
	}
	if err == nil {
		err = appendBatches(l, records, committed, nowMs)
	}
	if err == nil {
		l.SetHighWatermark(own.Start)
		_, err = l.Deletions().Learn(own, deletion.FromSelf)
	}
	return err
}

func appendBatches(l *storage.Log, records []byte, committed kafka.Offset, nowMs int64) error {
	if err := l.Deletions().RecordLateEpochStart(records, committed); err != nil {
		return err
	}
	if err := l.Gaps().Inherit(records, committed); err != nil {
		return err
	}
	for len(records) > 0 {
		n := fittingPrefix(records, int(l.Config().SegmentBytes))
		if _, err := l.AppendFollower(records[:n], nowMs); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// fittingPrefix returns the length of the longest prefix of batches that fits in limit bytes, but at least one batch. One append goes into one segment, and
// the local segment size may have become smaller than the leader's.
func fittingPrefix(records []byte, limit int) int {
	if len(records) <= limit {
		return len(records)
	}
	n := 0
	for rest := records; ; {
		v, after, err := batch.Next(rest)
		if err != nil {
			return len(records) // the append reports the error
		}
		if n > 0 && n+v.Size() > limit {
			return n
		}
		n, rest = n+v.Size(), after
	}
}

// appendablePrefix returns the prefix of fetched records that may be appended. The prefix contains only complete batches, because a leader cuts its response at
// a byte limit, and only batches with a leader epoch up to upTo (core.LogChange.UpToEpoch).
func appendablePrefix(records []byte, upTo kafka.LeaderEpoch) []byte {
	for rest := records; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		switch {
		case err != nil && !errors.Is(err, batch.ErrShort):
			return records // corrupt; the append reports the details
		case err != nil || v.Epoch() > upTo:
			return records[:len(records)-len(rest)]
		}
		rest = after
	}
	return records
}
