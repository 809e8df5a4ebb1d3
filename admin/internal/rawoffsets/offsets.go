// Package rawoffsets lists the offsets of partitions, and resolves the positions of package offsets against them.
package rawoffsets

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/offsets"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
)

// Bounds holds the start and end offsets of partitions.
type Bounds struct{ Start, End kadm.ListedOffsets }

// ListBounds returns the start and end offsets of every partition of the topics. If committed is set, the end is the last stable offset.
func ListBounds(ctx context.Context, c *conn.Cluster, committed bool, topics ...string) (Bounds, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	start, err := ListWithRetry(ctx, c.Admin.ListStartOffsets, topics...)
	if err != nil {
		return Bounds{}, fmt.Errorf("list the start offsets of %s: %w", strings.Join(topics, ", "), err)
	}
	ends := c.Admin.ListEndOffsets
	if committed {
		ends = c.Admin.ListCommittedOffsets
	}
	end, err := ListWithRetry(ctx, ends, topics...)
	if err != nil {
		return Bounds{}, fmt.Errorf("list the end offsets of %s: %w", strings.Join(topics, ", "), err)
	}
	return Bounds{start, end}, nil
}

// ListWithRetry calls list and retries on OFFSET_NOT_AVAILABLE, as the Java client does. A newly elected leader does not know its high
// watermark for a few milliseconds, until its followers have fetched.
func ListWithRetry(
	ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error), topics ...string,
) (found kadm.ListedOffsets, err error) {
	for {
		if found, err = list(ctx, topics...); err == nil {
			err = found.Error()
		}
		if !errors.Is(err, kerr.OffsetNotAvailable) || !clock.Sleep(ctx, 50*time.Millisecond) {
			return found, err
		}
	}
}

// List is like ListAt, with one timestamp for all partitions.
func List(ctx context.Context, c *conn.Cluster, partitions kadm.TopicsSet, timestamp int64) (map[string]map[int32]int64, error) {
	timestamps := map[string]map[int32]int64{}
	partitions.Each(func(topic string, p int32) { topicpart.Put(timestamps, topic, p, timestamp) })
	return ListAt(ctx, c, timestamps)
}

// ListAt returns each partition's first offset at or after its timestamp, or -1 if there is no such record. It does not use kadm, which queries only
// whole topics and replaces -1 with the end offset.
func ListAt(ctx context.Context, c *conn.Cluster, timestamps map[string]map[int32]int64) (map[string]map[int32]int64, error) {
	if len(timestamps) == 0 {
		return map[string]map[int32]int64{}, nil
	}
	var req listoffsets.Request
	var sorted []kafka.TopicPartition // so that the same error is reported each time
	for _, topic := range slices.Sorted(maps.Keys(timestamps)) {
		for _, p := range slices.Sorted(maps.Keys(timestamps[topic])) {
			sorted = append(sorted, topicpart.Typed(topic, p))
			req.Add(topicpart.Typed(topic, p), kafka.NoEpoch, timestamps[topic][p])
		}
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	return conn.Retry(ctx, func() (map[string]map[int32]int64, error) {
		results, err := req.Send(ctx, c.Client.Request)
		if err != nil {
			return nil, err
		}
		found := map[string]map[int32]int64{}
		for _, tp := range sorted {
			if err := kerr.ErrorForCode(int16(results[tp].Code)); err != nil {
				return nil, fmt.Errorf("%s: %w", topicpart.Name(tp.Topic, int32(tp.Partition)), err)
			}
			topicpart.Put(found, tp.Topic, int32(tp.Partition), int64(results[tp].Offset))
		}
		return found, nil
	}, kerr.OffsetNotAvailable)
}

// Partitions returns the sorted partitions of a topic.
func (b Bounds) Partitions(topic string) []int32 { return slices.Sorted(maps.Keys(b.Start[topic])) }

// Lacks returns an error if one of the partitions exists in none of the topics.
func (b Bounds) Lacks(partitions []int32) error {
	for _, p := range partitions {
		topics := slices.Sorted(maps.Keys(b.Start))
		if slices.ContainsFunc(topics, func(t string) bool { _, ok := b.Start.Lookup(t, p); return ok }) {
			continue
		}
		if len(topics) == 1 {
			return NoPartition(topics[0], p, len(b.Start[topics[0]]))
		}
		return fmt.Errorf("none of the topics %s has partition %d", strings.Join(topics, ", "), p)
	}
	return nil
}

// NoPartition returns the error for a partition that is beyond a topic's partition count.
func NoPartition(topic string, partition int32, has int) error {
	return fmt.Errorf("topic %s has no partition %d: its partitions are 0 to %d", topic, partition, has-1)
}

// Resolve converts a position to an offset for every partition, clamped to the bounds.
func Resolve(ctx context.Context, c *conn.Cluster, b Bounds, at offsets.Position) (map[string]map[int32]int64, error) {
	var timed map[string]map[int32]int64
	if ms, ok := offsets.TimestampOf(at); ok {
		var err error
		if timed, err = List(ctx, c, b.Start.Offsets().TopicsSet(), ms); err != nil {
			return nil, fmt.Errorf("list the offsets at timestamp %d: %w", ms, err)
		}
	}
	found := map[string]map[int32]int64{}
	b.Start.Each(func(s kadm.ListedOffset) {
		topicpart.Put(found, s.Topic, s.Partition, offsets.OffsetIn(at, s.Offset, b.End[s.Topic][s.Partition].Offset, timed[s.Topic][s.Partition]))
	})
	return found, nil
}

// ResolveEach is like Resolve, with a position for each partition. It queries only those partitions, so others may be offline. pastEnd holds the
// partitions whose timestamp is after the last record.
func ResolveEach(ctx context.Context, c *conn.Cluster, positions map[string]map[int32]offsets.Position) (
	found map[string]map[int32]int64, pastEnd kadm.TopicsSet, err error,
) {
	var partitions kadm.TopicsSet
	timestamps := map[string]map[int32]int64{}
	for topic := range positions {
		for p, at := range positions[topic] {
			partitions.Add(topic, p)
			if ms, ok := offsets.TimestampOf(at); ok {
				topicpart.Put(timestamps, topic, p, ms)
			}
		}
	}
	start, err := List(ctx, c, partitions, listoffsets.Earliest)
	if err != nil {
		return nil, nil, err
	}
	end, err := List(ctx, c, partitions, listoffsets.Latest)
	if err != nil {
		return nil, nil, err
	}
	timed, err := ListAt(ctx, c, timestamps)
	if err != nil {
		return nil, nil, err
	}
	found = map[string]map[int32]int64{}
	partitions.Each(func(topic string, p int32) {
		topicpart.Put(found, topic, p, offsets.OffsetIn(positions[topic][p], start[topic][p], end[topic][p], timed[topic][p]))
		if timed[topic][p] < 0 {
			pastEnd.Add(topic, p)
		}
	})
	return found, pastEnd, nil
}

// Clamp limits offsets to the bounds of their partitions.
func (b Bounds) Clamp(wanted map[string]map[int32]int64) map[string]map[int32]int64 {
	within := map[string]map[int32]int64{}
	for topic, partitions := range wanted {
		for p, offset := range partitions {
			topicpart.Put(within, topic, p, max(b.Start[topic][p].Offset, min(offset, b.End[topic][p].Offset)))
		}
	}
	return within
}
