package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/failure"
	"kvorum/admin/internal/topicpart"
)

// ShareOffset is a share group's position in one partition.
type ShareOffset struct {
	Topic       string
	Partition   int32
	StartOffset int64 // the first unfinished record, or -1 if unknown
	LeaderEpoch int32
	Lag         int64 // -1 if unknown
	Err         error // the error for this partition, if any
}

// ShareOffsets returns the offsets of the partitions that a share group has started to consume.
func ShareOffsets(ctx context.Context, c *conn.Cluster, group string) ([]ShareOffset, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	resp, err := conn.AwaitFailover(ctx, c, func(ctx context.Context) (*kmsg.DescribeShareGroupOffsetsResponse, error) {
		return req.RequestWith(ctx, c.Client)
	})
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, errors.New("the response contains no group")
	}
	return shareOffsetsOf(&resp.Groups[0]), kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

func shareOffsetsOf(g *kmsg.DescribeShareGroupOffsetsResponseGroup) (found []ShareOffset) {
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			found = append(found, ShareOffset{t.Topic, p.Partition, p.StartOffset, p.LeaderEpoch, p.Lag, kerr.ErrorForCode(p.ErrorCode)})
		}
	}
	return found
}

// committedShares returns a share group's start offsets in the same form as the committed offsets of other groups.
func committedShares(ctx context.Context, c *conn.Cluster, group string) (map[string]map[int32]int64, error) {
	all, err := ShareOffsets(ctx, c, group)
	found := map[string]map[int32]int64{}
	for _, p := range all {
		if p.StartOffset >= 0 {
			topicpart.Put(found, p.Topic, p.Partition, p.StartOffset)
		}
	}
	return found, err
}

// AlterShareOffsets resets the start offsets of a share group.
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

// DeleteShareOffsets deletes a share group's offsets for whole topics. If only some deletions fail, the error is Failures, keyed by topic.
func DeleteShareOffsets(ctx context.Context, c *conn.Cluster, group string, topics ...string) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return err
	}
	failed := failure.Failures{}
	for _, t := range resp.Topics {
		if err := failure.FromCode(t.ErrorCode, conn.OrEmpty(t.ErrorMessage)); err != nil {
			failed[t.Topic] = err
		}
	}
	return cmp.Or(failure.FromCode(resp.ErrorCode, conn.OrEmpty(resp.ErrorMessage)), failed.Err())
}
