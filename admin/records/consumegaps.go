package records

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/rawfetch"
)

// gapCheckDelay is how long a bounded read waits for records before it checks whether any remain before the end offsets. It affects only the timing of
// that check.
const gapCheckDelay = 300 * time.Millisecond

// fetch polls for records. quiet reports whether a bounded read received none within gapCheckDelay.
func (r *reading) fetch(ctx context.Context, client *kgo.Client) (fetches kgo.Fetches, quiet bool) {
	if !r.bounded {
		return client.PollRecords(ctx, 1000), false
	}
	waiting, cancel := context.WithTimeout(ctx, gapCheckDelay)
	defer cancel()
	fetches = client.PollRecords(waiting, 1000)
	return fetches, waiting.Err() != nil && fetches.NumRecords() == 0
}

// skipGaps finishes the partitions that have no record between the current position and the end offset. Compaction can leave such a gap, and the
// client skips it without notifying the caller.
func (r *reading) skipGaps(ctx context.Context, client *kgo.Client) error {
	within, cancel := r.cluster.Within(ctx)
	defer cancel()
	m, err := r.cluster.Admin.Metadata(within, slices.Collect(maps.Keys(r.ends))...)
	if err != nil {
		return fmt.Errorf("find partition leaders: %w", err)
	}
	start, err := r.cluster.Admin.ListStartOffsets(within, slices.Collect(maps.Keys(r.ends))...)
	if err != nil {
		return fmt.Errorf("list start offsets: %w", err)
	}
	for _, topic := range slices.Sorted(maps.Keys(r.ends)) {
		t := m.Topics[topic]
		for _, partition := range slices.Sorted(maps.Keys(r.ends[topic])) {
			leader := t.Partitions[partition].Leader
			first, _ := start.Lookup(topic, partition)
			if leader < 0 || first.Err != nil {
				continue // check again once the partition has a leader
			}
			// Records below the log start offset were deleted after the read started.
			g := rawfetch.Gap{Topic: topic, ID: t.ID, Partition: partition, From: max(r.next[topic][partition], first.Offset),
				To: r.ends[topic][partition], Committed: r.ReadCommitted}
			if !g.Empty(within, client.Broker(int(leader))) {
				continue
			}
			if err := r.ended(topic, partition); err != nil {
				return err
			}
		}
	}
	return nil
}
