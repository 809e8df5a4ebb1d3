package records

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/offsets"
)

// Trimmed describes the deletion of records from the start of one partition.
type Trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Start and NewStart are the log start offset before and after the deletion. End is the partition's end offset.
	Start    int64 `json:"start"`
	NewStart int64 `json:"new_start"`
	End      int64 `json:"end"`
}

// PlanTrim returns the effect of deleting a topic's records before a position. A nil partitions means all partitions.
func PlanTrim(ctx context.Context, cl connection.Cluster, topic string, partitions []int32, before offsets.Position) ([]Trimmed, error) {
	c := conn.Of(cl)
	if err := c.CheckTopics(ctx, []string{topic}); err != nil {
		return nil, err
	}
	b, err := rawoffsets.ListBounds(ctx, c, false, topic)
	if err != nil {
		return nil, err
	}
	resolved, err := rawoffsets.Resolve(ctx, c, b, before)
	if err != nil {
		return nil, err
	}
	if partitions == nil {
		partitions = b.Partitions(topic)
	}
	plan := []Trimmed{}
	for _, p := range partitions {
		start, ok := b.Start.Lookup(topic, p)
		if !ok {
			return nil, rawoffsets.NoPartition(topic, p, len(b.Start[topic]))
		}
		plan = append(plan, Trimmed{Topic: topic, Partition: p, Start: start.Offset, NewStart: resolved[topic][p], End: b.End[topic][p].Offset})
	}
	return plan, nil
}

// Trim deletes the records in a plan and updates NewStart from the brokers' responses. If only some partitions fail, the error is [failure.Failures],
// keyed by TOPIC-PARTITION.
func Trim(ctx context.Context, cl connection.Cluster, plan []Trimmed) error {
	c := conn.Of(cl)
	var offsets kadm.Offsets
	for _, t := range plan {
		offsets.AddOffset(t.Topic, t.Partition, t.NewStart, -1)
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	responses, err := c.Admin.DeleteRecords(ctx, offsets)
	if err != nil {
		return fmt.Errorf("delete records: %w", err)
	}
	failed := failure.Failures{}
	responses.Each(func(r kadm.DeleteRecordsResponse) {
		if r.Err != nil {
			name := topicpart.Name(r.Topic, r.Partition)
			failed[name] = fmt.Errorf("delete records from %s: %w", name, r.Err)
			return
		}
		i := slices.IndexFunc(plan, func(t Trimmed) bool { return t.Topic == r.Topic && t.Partition == r.Partition })
		plan[i].NewStart = r.LowWatermark
	})
	return failed.Err()
}
