package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
)

// Prefix is the beginning of a destination's log, which had the source's records before retention and compaction ran on both sides.
//
// Unstable: Prefix is exported only for kvorum's own packages.
type Prefix struct {
	Topic     *mirrors.Topic
	Partition kafka.PartitionID
	EndOffset kafka.Offset
	// Keys is true if compaction may have left other keys than at the source. If Truncated is set, that applies only to a compacted topic.
	Keys bool
	// Truncated is true if the records from EndOffset on are not the source's, and will be removed.
	Truncated bool
	// Original is true if the prefix is the destination's whole log, and the source is a complete copy of it. Compaction has then lost no key.
	Original bool
}

// Prefixes checks that mirroring from the end of each prefix gives the destination the source's content. It reads only the partitions in which the
// destination has deleted more than the source, and the partitions whose keys may differ. The results have the order of the prefixes.
//
// Unstable: Prefixes is exported only for kvorum's own packages.
func Prefixes(ctx context.Context, destination, source connection.Cluster, prefixes []Prefix, progress func(Progress)) ([]Partition, error) {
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
		c.truncated = p.Truncated
		if p.Keys && (!p.Truncated || c.source.compacted || c.destination.compacted) {
			err := c.compareUpTo(ctx, p.EndOffset, maxKeys, advance)
			if !errors.Is(err, kerr.TopicAuthorizationFailed) || !p.Original || c.source.compacted != c.destination.compacted {
				return err
			}
			c = results[i].comparison(from, to, p.Topic)
		}
		topic, id := p.Topic.Name, int32(p.Partition)
		start := here.Start[topic][id].Offset
		if start <= there.Start[topic][id].Offset {
			return nil
		}
		if c.source.deletes && c.source.retentionMs >= 0 { // Usually the records have expired, which ListOffsets shows without READ on the topic.
			retained, err := rawoffsets.ListAt(ctx, from.cluster, map[string]map[int32]int64{topic: {id: max(0, c.now().UnixMilli()-c.source.retentionMs)}})
			if first, found := retained[topic][id]; err == nil && found && (first < 0 || first >= start) {
				return nil
			}
		}
		return c.skipDeleted(ctx, min(p.EndOffset, kafka.Offset(there.End[topic][id].Offset)))
	})
}

func describeWithBounds(ctx context.Context, c connection.Cluster, topics []string) (*side, rawoffsets.Bounds, error) {
	s, err := describe(ctx, c, topics)
	if err != nil {
		return nil, rawoffsets.Bounds{}, err
	}
	bounds, err := rawoffsets.ListBounds(ctx, s.cluster, false, topics...)
	return s, bounds, err
}
