package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/topicpart"
)

// committedShares returns a share group's start offsets in the same form as the committed offsets of other groups.
func committedShares(ctx context.Context, c *conn.Cluster, group string) (map[string]map[int32]int64, error) {
	all, err := rawgroups.ShareOffsets(ctx, c, group)
	found := map[string]map[int32]int64{}
	for _, p := range all {
		if p.StartOffset >= 0 {
			topicpart.Put(found, p.Topic, p.Partition, p.StartOffset)
		}
	}
	return found, err
}

// AlterShareOffsets resets the start offsets of a share group.
//
// Unstable: AlterShareOffsets is exported only for kvorum's own packages.
func AlterShareOffsets(ctx context.Context, c *conn.Cluster, group string, plan []Seek) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	for _, s := range slices.SortedFunc(slices.Values(plan), func(a, b Seek) int { return strings.Compare(a.Topic, b.Topic) }) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != s.Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: s.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: s.Partition, StartOffset: s.New})
	}
	resp, err := req.RequestWith(ctx, c.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("%s-%d: %w", t.Topic, p.Partition, err)
			}
		}
	}
	return nil
}
