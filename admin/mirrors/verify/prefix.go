package verify

import (
	"context"
	"fmt"
	"slices"

	"kvorum/admin"
	"kvorum/admin/internal/offsets"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
)

// Prefix is the beginning of a destination's log, which had the source's records before retention and compaction ran on both sides.
type Prefix struct {
	Topic     *mirrors.Topic
	Partition kafka.PartitionID
	EndOffset kafka.Offset
	// Keys is true if compaction may have left other keys than at the source. If Truncated is set, that applies only to a compacted topic.
	Keys bool
	// Truncated is true if the records from EndOffset on are not the source's, and will be removed.
	Truncated bool
}

// Prefixes checks that mirroring from the end of each prefix gives the destination the source's content. It reads only the partitions in which the
// destination has deleted more than the source, and the partitions whose keys may differ. The results have the order of the prefixes.
func Prefixes(ctx context.Context, destination, source *admin.Cluster, prefixes []Prefix, progress func(Progress)) ([]Partition, error) {
	if len(prefixes) == 0 {
		return nil, nil
	}
	results, names := make([]Partition, len(prefixes)), make([]string, len(prefixes))
	for i, p := range prefixes {
		results[i], names[i] = Partition{Topic: p.Topic.Name, Partition: p.Partition}, p.Topic.Name
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	to, here, err := describeWithBounds(ctx, destination, names)
	if err != nil {
		return nil, fmt.Errorf("the destination: %w", err)
	}
	from, there, err := describeWithBounds(ctx, source, names)
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	return results, compareAll(ctx, results, progress, func(i int, advance func(bytes int)) error {
		p := prefixes[i]
		c := results[i].comparison(from, to, p.Topic)
		switch c.truncated = p.Truncated; {
		case p.Keys && (!p.Truncated || c.source.compacted || c.destination.compacted):
			return c.compareUpTo(ctx, p.EndOffset, maxKeys, advance)
		case here.Start[p.Topic.Name][int32(p.Partition)].Offset > there.Start[p.Topic.Name][int32(p.Partition)].Offset:
			return c.skipDeleted(ctx, min(p.EndOffset, kafka.Offset(there.End[p.Topic.Name][int32(p.Partition)].Offset)))
		}
		return nil
	})
}

func describeWithBounds(ctx context.Context, c *admin.Cluster, topics []string) (*side, offsets.Bounds, error) {
	s, err := describe(ctx, c, topics)
	if err != nil {
		return nil, offsets.Bounds{}, err
	}
	bounds, err := offsets.ListBounds(ctx, s.cluster, false, topics...)
	return s, bounds, err
}
