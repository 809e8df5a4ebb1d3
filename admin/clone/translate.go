package clone

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/records"
	"kvorum/protocol/listoffsets"
)

const (
	// maxLookBack is the number of offsets before a committed offset that are searched for the last consumed record. Transaction markers may follow that
	// record.
	maxLookBack = 100
	// maxLookAhead is the maximum number of records in a target partition that are compared with the record being searched for. Records with the same
	// timestamp are adjacent unless producers set their own timestamps.
	maxLookAhead = 100_000
)

// anchor is a source record that identifies a position in the copy.
type anchor struct {
	record *kgo.Record
	read   bool // the group has consumed the record and resumes after it
}

// find translates each committed offset. A copy has different offsets, but the same records in the same order.
func (t *translation) find(ctx context.Context) error {
	t.found = map[topicpart.Key]translatedOffset{}
	begin := map[string]map[int32]int64{}
	for topic, copied := range t.names {
		for p, offset := range t.committed[topic] {
			if t.sameCluster && topic == copied {
				t.found[topicpart.Key{Topic: topic, Partition: p}] = translatedOffset{offset, FoundByOffset}
			} else {
				topicpart.Put(begin, topic, p, offset)
			}
		}
	}
	if len(begin) == 0 {
		return nil
	}
	anchors, err := t.anchors(ctx, begin)
	if err != nil {
		return err
	}
	if err := t.findByTime(ctx, begin, anchors); err != nil {
		return err
	}
	return t.findByRecord(ctx, anchors)
}

// findByTime sets each position by timestamp, which gives an offset at or before the mark.
func (t *translation) findByTime(ctx context.Context, begin map[string]map[int32]int64, anchors map[topicpart.Key]anchor) error {
	times := map[string]map[int32]int64{}
	for topic, partitions := range begin {
		for p := range partitions {
			at := listoffsets.Earliest
			if m, ok := anchors[topicpart.Key{Topic: topic, Partition: p}]; ok {
				at = max(m.record.Timestamp.UnixMilli(), 0) // negative timestamps have special meanings in ListOffsets
			}
			topicpart.Put(times, t.names[topic], p, at)
		}
	}
	places, err := offsetsAt(ctx, t.to, times)
	if err != nil {
		return err
	}
	for topic, partitions := range begin {
		for p := range partitions {
			found := translatedOffset{places[t.names[topic]][p], FoundByTime}
			if _, ok := anchors[topicpart.Key{Topic: topic, Partition: p}]; !ok {
				found.by = FoundNothing
			}
			t.found[topicpart.Key{Topic: topic, Partition: p}] = found
		}
	}
	return nil
}

// anchors returns the next record that the group would consume in each partition or, if there is none, the last record that it consumed.
func (t *translation) anchors(ctx context.Context, begin map[string]map[int32]int64) (map[topicpart.Key]anchor, error) {
	anchors := map[topicpart.Key]anchor{}
	err := records.ReadFrom(ctx, t.from, begin, true, func(r *kgo.Record) bool {
		anchors[topicpart.Key{Topic: r.Topic, Partition: r.Partition}] = anchor{record: r}
		return false
	})
	if err != nil {
		return nil, err
	}
	before := map[string]map[int32]int64{}
	for topic, partitions := range begin {
		for p, offset := range partitions {
			if _, ok := anchors[topicpart.Key{Topic: topic, Partition: p}]; !ok {
				topicpart.Put(before, topic, p, max(offset-maxLookBack, 0))
			}
		}
	}
	err = records.ReadFrom(ctx, t.from, before, true, func(r *kgo.Record) bool {
		if r.Offset >= begin[r.Topic][r.Partition] { // produced after the first read
			return false
		}
		anchors[topicpart.Key{Topic: r.Topic, Partition: r.Partition}] = anchor{record: r, read: true}
		return true
	})
	return anchors, err
}

// findByRecord searches the copies for the marks, starting at the offsets found by timestamp.
func (t *translation) findByRecord(ctx context.Context, anchors map[topicpart.Key]anchor) error {
	originals, begin := map[topicpart.Key]topicpart.Key{}, map[string]map[int32]int64{}
	for at := range anchors {
		copied := topicpart.Key{Topic: t.names[at.Topic], Partition: at.Partition}
		originals[copied] = at
		topicpart.Put(begin, copied.Topic, copied.Partition, t.found[at].offset)
	}
	seen := map[topicpart.Key]int{}
	return records.ReadFrom(ctx, t.to, begin, false, func(r *kgo.Record) bool {
		at := originals[topicpart.Key{Topic: r.Topic, Partition: r.Partition}]
		m, found := anchors[at], t.found[at].by == FoundByRecord
		if !sameRecord(m.record, r) {
			seen[at]++
			return !found && seen[at] < maxLookAhead
		}
		if t.found[at] = (translatedOffset{r.Offset, FoundByRecord}); m.read {
			t.found[at] = translatedOffset{r.Offset + 1, FoundByRecord}
		}
		return m.read // among identical consumed records, use the last one
	})
}

// offsetsAt returns, for each partition, the first offset at or after its given timestamp, or the end offset if there is no such record.
func offsetsAt(ctx context.Context, c *conn.Cluster, times map[string]map[int32]int64) (map[string]map[int32]int64, error) {
	b, err := rawoffsets.ListBounds(ctx, c, false, slices.Collect(maps.Keys(times))...)
	if err != nil {
		return nil, err
	}
	found, err := rawoffsets.ListAt(ctx, c, times)
	if err != nil {
		return nil, fmt.Errorf("list offsets by timestamp: %w", err)
	}
	for topic, partitions := range found {
		for p, offset := range partitions {
			if offset < 0 {
				partitions[p] = b.End[topic][p].Offset
			}
		}
	}
	return found, nil
}
