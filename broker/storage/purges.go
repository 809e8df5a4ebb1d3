package storage

import (
	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Besides the log start offset, the deletion state records what compaction has removed. A replica that copies a compacted log must learn of that, or it
// could keep a value whose tombstone it has missed (docs/internals/design/0024-deletion.md).

// ForeignEnd returns the offset below which Apache Kafka or an earlier release may have compacted the records without leaving evidence. It covers a log that
// was imported without checksums, and the gaps that the log has fetched since it was opened. It is not stored.
func (d *Deletions) ForeignEnd() kafka.Offset { return kafka.Offset(d.foreignEnd.Load()) }

// RecordLateEpochStart durably records where the batches that are about to be appended start a leader epoch after a gap. Only batches below committed count,
// because compaction leaves no gap before any other. Every gap also raises ForeignEnd.
func (d *Deletions) RecordLateEpochStart(records []byte, committed kafka.Offset) error {
	l := d.log
	late, next, epoch := kafka.Offset(0), l.LogEnd(), kafka.NoEpoch
	if l.active().size.Load() == 0 && l.LocalStart() < next {
		next-- // A crash or a truncation may have emptied a segment that follows a gap.
	}
	for v, err := range batch.All(records) {
		if err != nil || v.BaseOffset() >= committed { // The append reports an error.
			break
		}
		if v.BaseOffset() > max(next, l.LogEnd()) {
			d.foreignEnd.Store(int64(v.BaseOffset()))
		}
		if v.BaseOffset() > next && v.Epoch() > max(epoch, l.epochs.Latest()) {
			late = v.BaseOffset()
		}
		next, epoch = v.EndOffset(), v.Epoch()
	}
	if late == 0 {
		return nil
	}
	return l.modify(func() error {
		s := d.current()
		s.LateEpochStart = late
		return d.store(s)
	})
}

// InheritPurge durably replaces the purge of a log that is about to be filled from another one.
func (d *Deletions) InheritPurge(p deletion.Purge) error {
	return d.log.modify(func() error { return d.setPurge(p) })
}

// setPurge durably replaces the log's purge. Log.appending must be held.
func (d *Deletions) setPurge(p deletion.Purge) error {
	s := d.current()
	s.Purge = p
	return d.store(s)
}

// RecordLaggingFetch records that another replica has fetched committed records from an offset, which postpones purges. nowMs is a monotonic time.
func (d *Deletions) RecordLaggingFetch(offset kafka.Offset, nowMs int64) {
	d.readerLock.Lock()
	defer d.readerLock.Unlock()
	d.slowest.Fetched(offset, nowMs)
}

// ExpireLaggingFetches forgets the replicas that no longer fetch committed records. The owner calls it before Compact.
func (d *Deletions) ExpireLaggingFetches(nowMs int64) {
	d.readerLock.Lock()
	defer d.readerLock.Unlock()
	d.slowest.Expire(nowMs)
}

// purgeLimit returns the offset below which compaction may remove tombstones and transaction markers.
func (d *Deletions) purgeLimit() kafka.Offset {
	d.readerLock.Lock()
	defer d.readerLock.Unlock()
	return d.current().Purge.Limit(d.log.LogEnd(), d.slowest)
}
