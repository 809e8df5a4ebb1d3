package logdirs

import (
	"fmt"
	"math"
	"slices"

	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const compactedTopic = "compacted"

// modelRecord is a record of the crash model. Each record has its own batch.
type modelRecord struct {
	key, value string
	epoch      kafka.LeaderEpoch
}

// modelPartition is what the log of a partition may and must contain after a crash. An operation updates the lower bounds after it has returned, and the
// upper bounds before it starts.
type modelPartition struct {
	name  kafka.TopicPartition
	topic kafka.TopicID
	log   *storage.Log

	// records holds every record that the log may contain, by offset.
	records []modelRecord
	// The log must contain the records from start up to acknowledged, except for those that compaction may remove below highWatermark.
	start, highWatermark, acknowledged kafka.Offset
	epoch                              kafka.LeaderEpoch

	// lazy is true while the topic has the default flush.messages. flushes is true once the log is durable up to Log.FlushedEnd.
	lazy, flushes bool
	deleting      bool
	movingTo      kafka.DirectoryID
}

func (p *modelPartition) config() storage.LogConfig {
	c := defaultConfig()
	c.SegmentBytes, c.FlushMessages, c.RetentionMs, c.FileDeleteDelayMs = 512<<10, 1, -1, 0
	if p.lazy {
		c.FlushMessages = math.MaxInt64
	}
	if p.name.Topic == compactedTopic {
		c.Compact, c.MinCleanableDirtyRatio = true, 0
	}
	return c
}

// acknowledge makes the records that a broker could now acknowledge mandatory.
func (p *modelPartition) acknowledge() {
	if p.flushes {
		p.acknowledged = max(p.acknowledged, p.log.FlushedEnd())
	}
}

// resume continues with a log that has passed check.
func (p *modelPartition) resume(l *storage.Log) {
	p.log, p.records, p.flushes, p.deleting = l, p.records[:l.LogEnd()], !p.lazy, false
	p.epoch++
	l.SetHighWatermark(p.highWatermark)
	p.acknowledge()
}

// check compares a recovered log with the model.
func (p *modelPartition) check(l *storage.Log) error {
	switch {
	case l.TopicID() != p.topic:
		return fmt.Errorf("the log has topic ID %v, want %v", l.TopicID(), p.topic)
	case l.LogStart() > p.start || l.LogEnd() < p.acknowledged || int(l.LogEnd()) > len(p.records):
		return fmt.Errorf("the log has the offsets [%d, %d), want at least [%d, %d) and none from %d", l.LogStart(), l.LogEnd(), p.start, p.acknowledged,
			len(p.records))
	case l.Loss() != nil && p.acknowledged > 0 && !l.Loss().Suspected: // powerloss.Lose changes modification times, which raises a suspicion.
		return fmt.Errorf("the log reports a loss: %+v", l.Loss())
	}
	found, err := readRecords(l)
	if err != nil {
		return err
	}
	for at := p.start; at < l.LogEnd(); at++ {
		got, exists := found[at]
		switch want := p.records[at]; {
		case !exists && p.superseded(at):
		case got != want:
			return fmt.Errorf("offset %d has %.20q of epoch %d, want %.20q of epoch %d", at, got.value, got.epoch, want.value, want.epoch)
		case l.Epochs().At(at) != want.epoch:
			return fmt.Errorf("the leader epoch of offset %d is %d, want %d", at, l.Epochs().At(at), want.epoch)
		}
	}
	return nil
}

// superseded reports whether compaction may have removed the record at an offset.
func (p *modelPartition) superseded(at kafka.Offset) bool {
	return p.name.Topic == compactedTopic && at < p.highWatermark &&
		slices.ContainsFunc(p.records[at+1:p.highWatermark], func(r modelRecord) bool { return r.key == p.records[at].key })
}

func readRecords(l *storage.Log) (map[kafka.Offset]modelRecord, error) {
	found := map[kafka.Offset]modelRecord{}
	for next := l.LogStart(); next < l.LogEnd(); {
		data, err := readBatches(l, next)
		if err != nil || len(data) == 0 {
			return nil, fmt.Errorf("read offset %d: got %d bytes, %v", next, len(data), err)
		}
		for b, err := range batch.All(data) {
			if err != nil {
				return nil, fmt.Errorf("read offset %d: %w", next, err)
			}
			for it := b.Records(); it.Next(); {
				found[b.BaseOffset()] = modelRecord{string(it.Record().Key), string(it.Record().Value), b.Epoch()}
			}
			next = b.LastOffset() + 1
		}
	}
	return found, nil
}

func readBatches(l *storage.Log, from kafka.Offset) ([]byte, error) {
	s, err := l.Read(from, 1<<20, l.LogEnd(), true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return s.AppendTo(nil)
}
