package remoteverify

import (
	"context"
	"time"

	"kvorum/admin/connection"
	"kvorum/admin/topics"
	"kvorum/internal/clock"
)

// A query of the partition leaders is repeated if it coincides with an election.
const (
	leaderAttempts = 3
	leaderBackoff  = 500 * time.Millisecond
)

// queryLeaders runs a query against the current leaders, which can change during a long verification. It repeats the query while an online partition
// lacks a result. The caller reports the partitions that remain without one.
func (v *verification) queryLeaders(
	ctx context.Context, tiered []topics.Topic, query func(context.Context, connection.Cluster, []topics.Topic), hasResult func(topics.Partition) bool,
) error {
	for attempt := 1; ; attempt++ {
		current, err := v.cluster.Metadata(ctx)
		if err != nil {
			return err
		}
		for _, t := range tiered {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				p.Leader = -1
				if now, exists := current.Topics[t.Name].Partitions[p.ID]; exists {
					p.Leader = now.Leader
				}
			}
		}
		query(ctx, v.cluster, tiered)
		complete := true
		for _, t := range tiered {
			for _, p := range t.Partitions {
				complete = complete && (p.Leader < 0 || hasResult(p))
			}
		}
		if complete || attempt == leaderAttempts || !clock.Sleep(ctx, leaderBackoff) {
			return ctx.Err()
		}
	}
}

func hasLocalStart(p topics.Partition) bool { return p.Tiering.LocalStart != nil }

func hasLogStart(p topics.Partition) bool { return p.Start != nil }
