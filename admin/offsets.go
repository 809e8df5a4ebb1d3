package admin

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

	"kvorum/internal/clock"
)

// bounds holds the start and end offsets of partitions.
type bounds struct{ start, end kadm.ListedOffsets }

// bounds returns the start and end offsets of every partition of the topics. If committed is set, the end is the last stable offset.
func (c *Cluster) bounds(ctx context.Context, committed bool, topics ...string) (bounds, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	start, err := listOffsetsWithRetry(ctx, c.admin.ListStartOffsets, topics...)
	if err != nil {
		return bounds{}, fmt.Errorf("list the start offsets of %s: %w", strings.Join(topics, ", "), err)
	}
	ends := c.admin.ListEndOffsets
	if committed {
		ends = c.admin.ListCommittedOffsets
	}
	end, err := listOffsetsWithRetry(ctx, ends, topics...)
	if err != nil {
		return bounds{}, fmt.Errorf("list the end offsets of %s: %w", strings.Join(topics, ", "), err)
	}
	return bounds{start, end}, nil
}

// listOffsetsWithRetry calls list and retries on OFFSET_NOT_AVAILABLE, as the Java client does. A newly elected leader does not know its high
// watermark for a few milliseconds, until its followers have fetched.
func listOffsetsWithRetry(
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

// partitions returns the sorted partitions of a topic.
func (b bounds) partitions(topic string) []int32 { return slices.Sorted(maps.Keys(b.start[topic])) }

// lacks returns an error if one of the partitions exists in none of the topics.
func (b bounds) lacks(partitions []int32) error {
	for _, p := range partitions {
		topics := slices.Sorted(maps.Keys(b.start))
		if slices.ContainsFunc(topics, func(t string) bool { _, ok := b.start.Lookup(t, p); return ok }) {
			continue
		}
		if len(topics) == 1 {
			return noPartition(topics[0], p, len(b.start[topics[0]]))
		}
		return fmt.Errorf("none of the topics %s has partition %d", strings.Join(topics, ", "), p)
	}
	return nil
}

// noPartition returns the error for a partition that is beyond a topic's partition count.
func noPartition(topic string, partition int32, has int) error {
	return fmt.Errorf("topic %s has no partition %d: its partitions are 0 to %d", topic, partition, has-1)
}

// resolve converts a position to an offset for every partition, clamped to the bounds.
func (c *Cluster) resolve(ctx context.Context, b bounds, at OffsetAt) (map[string]map[int32]int64, error) {
	var timed kadm.ListedOffsets
	if at.from == fromTime {
		ctx, cancel := c.within(ctx)
		defer cancel()
		var err error
		// A timestamp after the last record resolves to the end offset.
		timed, err = listOffsetsWithRetry(ctx, func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return c.admin.ListOffsetsAfterMilli(ctx, at.n, topics...)
		}, slices.Sorted(maps.Keys(b.start))...)
		if err != nil {
			return nil, fmt.Errorf("list the offsets at timestamp %d: %w", at.n, err)
		}
	}
	found := map[string]map[int32]int64{}
	b.start.Each(func(s kadm.ListedOffset) {
		first, end := s.Offset, b.end[s.Topic][s.Partition].Offset
		var offset int64
		switch at.from {
		case fromStart:
			offset = first + at.n
		case fromEnd:
			offset = end - at.n
		case fromZero:
			offset = at.n
		case fromTime:
			offset = timed[s.Topic][s.Partition].Offset
		}
		add(found, s.Topic, s.Partition, max(first, min(offset, end)))
	})
	return found, nil
}

// clamp limits offsets to the bounds of their partitions.
func (b bounds) clamp(offsets map[string]map[int32]int64) map[string]map[int32]int64 {
	within := map[string]map[int32]int64{}
	for topic, partitions := range offsets {
		for p, offset := range partitions {
			add(within, topic, p, max(b.start[topic][p].Offset, min(offset, b.end[topic][p].Offset)))
		}
	}
	return within
}

// known returns an error if one of the topics does not exist.
func (c *Cluster) known(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil // an empty list would request all topics
	}
	ctx, cancel := c.within(ctx)
	defer cancel()
	found, err := c.admin.ListTopics(ctx, topics...)
	if err != nil {
		return fmt.Errorf("look up topics: %w", err)
	}
	for _, t := range topics {
		if !found.Has(t) || errors.Is(found[t].Err, kerr.InvalidTopicException) { // an invalid name is most likely a pattern
			return noTopic(t)
		}
	}
	return nil
}
