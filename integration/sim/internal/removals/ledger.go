// Package removals is the oracle for retention, compaction and DeleteRecords. It follows the committed records, the committed metadata log and the
// requests that leaders accept, and decides which records may be gone. It uses the simulator's true clock and none of the product's deletion rules.
//
// A record is covered once a request, or a config at a moment when that config was current, calls for its removal. Check compares one replica with that:
//
//	OnlyCoveredRecordsAreRemoved  a replica has every record below its high watermark that is not covered
//	DeletedKeysStayDeleted        the last value of a key on a replica is not one that a record below its high watermark has replaced or deleted
//	AbortedRecordsStayHidden      a read_committed consumer of a replica receives no aborted record, and every other record that the replica has
package removals

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol/batch"
)

// DeleteRetentionMs is the delete.retention.ms of every topic.
const DeleteRetentionMs = 500

// Ledger holds the history of one run. It must be created with New.
type Ledger struct {
	*sched.Scheduler
	metadata   *replay.Replayer
	partitions map[kafka.TopicPartition]*partition
}

// partition is the history of one partition.
type partition struct {
	config  config
	records []record // indexed by offset
	// latest holds the offset of each key's last record that is not aborted.
	latest map[string]kafka.Offset
	// bytes is the size of the committed batches. tailBytes is the largest size that a leader's uncommitted batches have had, which count toward
	// retention.bytes as in Apache Kafka.
	bytes, tailBytes int64
	// requests holds the offset and the leader epoch of each DeleteRecords request.
	requests []kafka.EpochOffset
}

// config is the part of a topic's config that removes records. A negative limit removes nothing.
type config struct {
	delete, compact bool
	ms, bytes       int64
}

// record is a committed record or transaction marker.
type record struct {
	key                        string
	id                         uint64 // identifies the value; 0 for a tombstone or a marker
	tombstone, marker, aborted bool
	timestamp, committedAt     int64
	bytesThrough               int64 // the size of the partition up to the end of the record's batch
	covered                    bool
}

// New returns the ledger of empty partitions.
func New(s *sched.Scheduler, names []kafka.TopicPartition) *Ledger {
	l := &Ledger{Scheduler: s, metadata: replay.New(nil), partitions: map[kafka.TopicPartition]*partition{}}
	for _, name := range names {
		l.partitions[name] = &partition{latest: map[string]kafka.Offset{}}
	}
	return l
}

// NextOffset returns the offset of the metadata log from which ReadMetadata continues.
func (l *Ledger) NextOffset() kafka.Offset { return l.metadata.NextOffset() }

// ReadMetadata follows committed batches of the metadata log. It must be called before any broker can read them.
func (l *Ledger) ReadMetadata(data []byte) {
	for v := range batch.All(data) {
		if _, err := l.metadata.Feed(v); err != nil {
			l.Failf("MetadataLogMatching", "the deletion oracle failed to replay the metadata log: %v", err)
		}
		for name, p := range l.partitions {
			if next := configOf(l.metadata.Image(), name.Topic); next != p.config {
				p.cover(l.Now)
				p.config = next
			}
		}
	}
}

func configOf(im *image.Image, topic string) config {
	if retentionhold.IsHeld(im, topic) {
		return config{}
	}
	value := func(name string) string {
		v, _ := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, name)
		return v
	}
	limit := func(name string) int64 {
		n, err := strconv.ParseInt(value(name), 10, 64)
		if err != nil { // The topic does not exist yet, or has the defaults of the brokers that are not faulty.
			return -1
		}
		return n
	}
	policy := strings.Split(value("cleanup.policy"), ",")
	return config{slices.Contains(policy, "delete"), slices.Contains(policy, "compact"), limit("retention.ms"), limit("retention.bytes")}
}

// Aborts reports whether the transaction of a producer epoch is aborted. The outcome is fixed in advance, so that the oracle need not trust a marker.
func Aborts(epoch int16) bool { return epoch%3 != 0 }

// rewriteBytes is the most by which a record grows when compaction makes its timestamp relative to a delete horizon.
const rewriteBytes = 3

// Commit adds the next committed batch of a partition.
func (l *Ledger) Commit(name kafka.TopicPartition, v batch.View) {
	p := l.partitions[name]
	p.bytes += int64(v.Size()) + rewriteBytes*int64(v.Count())
	for it := v.Records(); it.Next(); {
		r := it.Record()
		added := record{
			key: string(r.Key), id: idOf(v, r), marker: v.Control(), tombstone: r.Value == nil,
			aborted:   v.Transactional() && !v.Control() && Aborts(v.ProducerEpoch()),
			timestamp: v.BaseTimestamp() + r.TimestampDelta, committedAt: l.Now, bytesThrough: p.bytes,
		}
		// An unclean election can commit a record that is older than a request for its offset.
		added.covered = slices.ContainsFunc(p.requests, func(q kafka.EpochOffset) bool { return it.Offset() < q.Offset && v.Epoch() <= q.Epoch })
		if !added.marker && !added.aborted {
			p.latest[added.key] = it.Offset()
		}
		p.records = append(p.records, added)
	}
}

func idOf(v batch.View, r batch.Record) uint64 {
	if v.Control() || r.Value == nil {
		return 0
	}
	return binary.BigEndian.Uint64(r.Value)
}

// Truncate forgets the records that an unclean election has lost, from an offset on.
func (l *Ledger) Truncate(name kafka.TopicPartition, end kafka.Offset) {
	p := l.partitions[name]
	p.records, p.bytes = p.records[:end], 0
	clear(p.latest)
	for i, r := range p.records {
		if p.bytes = r.bytesThrough; !r.marker && !r.aborted {
			p.latest[r.key] = kafka.Offset(i)
		}
	}
}

// Uncommitted records the size of the batches above a leader's high watermark.
func (l *Ledger) Uncommitted(name kafka.TopicPartition, bytes int) {
	p := l.partitions[name]
	p.tailBytes = max(p.tailBytes, int64(bytes))
}

// Requested covers the records below the offset of a DeleteRecords request that the leader of an epoch has accepted.
func (l *Ledger) Requested(name kafka.TopicPartition, below kafka.EpochOffset) {
	p := l.partitions[name]
	p.requests = append(p.requests, below)
	for i := range p.records[:below.Offset] {
		p.records[i].covered = true
	}
}

// FirstRetained returns the offset of the first record from an offset on that is not covered, or the end of the partition if all are.
func (l *Ledger) FirstRetained(name kafka.TopicPartition, from kafka.Offset) kafka.Offset {
	p := l.partitions[name]
	p.cover(l.Now)
	if i := slices.IndexFunc(p.records[from:], func(r record) bool { return !r.covered }); i >= 0 {
		return from + kafka.Offset(i)
	}
	return kafka.Offset(len(p.records))
}

// cover marks the records that the current config calls for now. A config covers more as time passes, so it suffices to call cover before the config
// changes and before the marks are read.
func (p *partition) cover(now int64) {
	for i := range p.records {
		if r := &p.records[i]; !r.covered {
			r.covered = p.config.delete && p.expired(r, now) || p.config.compact && p.obsolete(r, kafka.Offset(i), now)
		}
	}
}

func (p *partition) expired(r *record, now int64) bool {
	c := p.config
	return c.ms >= 0 && now-r.timestamp > c.ms || c.bytes >= 0 && p.bytes+p.tailBytes-r.bytesThrough >= c.bytes
}

func (p *partition) obsolete(r *record, at kafka.Offset, now int64) bool {
	old := now-r.committedAt >= DeleteRetentionMs
	if r.marker {
		return old
	}
	return r.aborted || p.latest[r.key] > at || r.tombstone && old
}
