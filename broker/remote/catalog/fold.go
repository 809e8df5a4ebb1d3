package catalog

import (
	"cmp"
	"fmt"
	"sync/atomic"

	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const (
	// maxInflatedBytes limits the decompressed size of a batch. Brokers write uncompressed batches of at most 1 MiB.
	maxInflatedBytes = 16 << 20
	// partitionBytes estimates the memory of an empty catalog and of its map entry, without the topic name.
	partitionBytes = 512
)

// totals holds the counters that all folds share.
type totals struct {
	maxBytes int64
	bytes    atomic.Int64
	// versions counts the changes to all catalogs, so that a catalog that is forgotten and created again never repeats a version.
	versions atomic.Uint64
}

// NearlyFull reports whether brokers stop adding segments to catalogs of a total size. The remaining tenth of the limit is for the records that other
// brokers write in the meantime.
func NearlyFull(bytes, limit int64) bool { return bytes >= limit/10*9 }

func (t *totals) nearlyFull() bool { return NearlyFull(t.bytes.Load(), t.maxBytes) }

// filling reports whether the operator should raise the limit. It is true early, because a restored cluster needs about 40 % more memory for the same
// segments.
func (t *totals) filling() bool { return t.bytes.Load() >= t.maxBytes/10*6 }

// Overhead returns the memory that a broker counts for a partition in addition to its catalog.
func Overhead(p core.Partition) int64 { return partitionBytes + int64(len(p.Topic)) }

// versioned is the catalog of one partition.
type versioned struct {
	catalog *core.Catalog
	version uint64
}

// emptyCatalog stands for every partition without records. It is never modified.
var emptyCatalog = &versioned{new(core.Catalog), 1}

// source identifies a metadata partition. count is the partition count by which partitions map to metadata partitions.
type source struct {
	topicID   kafka.TopicID
	partition kafka.PartitionID
	count     int32
}

func (s source) topicPartition() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: Topic, Partition: s.partition}
}

func (s source) String() string { return s.topicPartition().String() }

// fold is the result of reading one metadata partition up to an offset. It does no I/O and is not safe for concurrent use.
type fold struct {
	source
	totals   *totals
	catalogs map[core.Partition]*versioned
	// next is the offset to read next. lastEpoch is the leader epoch of the record before it, or kafka.NoEpoch if that is unknown.
	next      kafka.Offset
	lastEpoch kafka.LeaderEpoch
	// lost and skipped describe the first record that was lost and the first one that was skipped. The fold is complete if both are empty.
	lost, skipped string
}

func newFold(of source, t *totals) fold {
	return fold{source: of, totals: t, catalogs: map[core.Partition]*versioned{}, lastEpoch: kafka.NoEpoch}
}

func (f *fold) catalogOf(p core.Partition) *versioned { return cmp.Or(f.catalogs[p], emptyCatalog) }

// insert adds a catalog that the fold does not have yet.
func (f *fold) insert(p core.Partition, c *core.Catalog) *versioned {
	v := &versioned{c, f.nextVersion()}
	f.catalogs[p] = v
	f.totals.bytes.Add(memoryBytes(p, c))
	return v
}

func (f *fold) remove(p core.Partition) {
	f.totals.bytes.Add(-memoryBytes(p, f.catalogs[p].catalog))
	delete(f.catalogs, p)
}

func memoryBytes(p core.Partition, c *core.Catalog) int64 {
	return Overhead(p) + c.MemoryBytes()
}

func (f *fold) nextVersion() uint64 { return emptyCatalog.version + f.totals.versions.Add(1) }

func (f *fold) lose(format string, args ...any) {
	if f.lost == "" {
		f.lost = fmt.Sprintf(format, args...)
	}
}

func (f *fold) skip(format string, args ...any) {
	if f.skipped == "" {
		f.skipped = fmt.Sprintf(format, args...)
	}
}

// incomplete returns an error if the fold may differ from the committed records.
func (f *fold) incomplete() error {
	if reason := cmp.Or(f.lost, f.skipped); reason != "" {
		return fmt.Errorf("%w: %s: %s", ErrIncomplete, f.source, reason)
	}
	return nil
}

// seek continues at another offset, because the leader does not have the next one or has other records before it. The catalogs retain the effect of
// truncated records, because they may be the only description of segments that exist.
func (f *fold) seek(to kafka.Offset) {
	if to > f.next {
		f.lose("offsets %d to %d were deleted before this broker read them", f.next, to-1)
	} else {
		f.lose("the leader has truncated records before offset %d that this broker had already read", f.next)
	}
	f.next, f.lastEpoch = to, kafka.NoEpoch
}

// applyBatch applies the unread records of a batch with a valid checksum. It calls misplaced for each record that belongs in another metadata partition.
func (f *fold) applyBatch(b batch.View, misplaced func(home kafka.PartitionID)) {
	if b.EndOffset() <= f.next {
		return
	}
	if b.BaseOffset() > f.next {
		f.seek(b.BaseOffset())
	}
	if !b.Control() {
		if kafka.Offset(b.Count()) < b.EndOffset()-b.BaseOffset() {
			f.lose("compaction has removed records between offsets %d and %d", b.BaseOffset(), b.LastOffset())
		}
		if err := f.applyRecords(b, misplaced); err != nil {
			f.skip("the batch at offset %d cannot be read: %v", b.BaseOffset(), err)
		}
	}
	f.next, f.lastEpoch = b.EndOffset(), b.Epoch()
}

func (f *fold) applyRecords(b batch.View, misplaced func(home kafka.PartitionID)) error {
	var records batch.RecordIter
	if b.Codec() == batch.None {
		records = b.Records()
	} else {
		inflated, err := b.AppendInflated(nil, maxInflatedBytes)
		if err != nil {
			return err
		}
		records = b.RecordsIn(inflated)
	}
	for records.Next() {
		offset, value := records.Offset(), records.Record().Value
		if offset < f.next || value == nil {
			continue
		}
		r, err := core.DecodeRecord(value)
		if err != nil {
			f.skip("the record at offset %d cannot be decoded: %v", offset, err)
		} else if home := r.Partition.MetadataPartition(f.count); home != f.partition {
			f.skip("the record at offset %d belongs in partition %d; the topic's partition count may have changed", offset, home)
			misplaced(home)
		} else if !f.apply(r) {
			f.skip("the record at offset %d exceeds the catalog's size limit of %d MiB; %s", offset, f.totals.maxBytes>>20, remedyLimit)
		}
	}
	return records.Err()
}

// apply applies a record, unless it could grow a catalog that has reached the size limit.
func (f *fold) apply(r core.Record) (fits bool) {
	v := f.catalogs[r.Partition]
	if v == nil && r.Type != core.SegmentAdded {
		return true // Apache Kafka also drops the update of an unknown segment.
	}
	if f.totals.bytes.Load() >= f.totals.maxBytes {
		known, _ := f.catalogOf(r.Partition).catalog.Segment(r.Segment.ID)
		if r.Type == core.SegmentAdded || len(r.Segment.Custom) > len(known.Custom) {
			return false
		}
	}
	if v == nil {
		v = f.insert(r.Partition, new(core.Catalog))
	}
	before := v.catalog.MemoryBytes()
	if v.catalog.Apply(r) == nil { // A dropped record is normal after a leader change, and every broker drops the same ones.
		v.version = f.nextVersion()
		f.totals.bytes.Add(v.catalog.MemoryBytes() - before)
	}
	return true
}
