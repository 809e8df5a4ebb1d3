package rawgroups

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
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
	return ShareOffsetsOf(&resp.Groups[0]), kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

// ShareOffsetsOf returns the offsets in one group of a response.
func ShareOffsetsOf(g *kmsg.DescribeShareGroupOffsetsResponseGroup) (found []ShareOffset) {
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			found = append(found, ShareOffset{t.Topic, p.Partition, p.StartOffset, p.LeaderEpoch, p.Lag, kerr.ErrorForCode(p.ErrorCode)})
		}
	}
	return found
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
		if err := brokererror.FromCode(t.ErrorCode, conn.OrEmpty(t.ErrorMessage)); err != nil {
			failed[t.Topic] = err
		}
	}
	return cmp.Or(brokererror.FromCode(resp.ErrorCode, conn.OrEmpty(resp.ErrorMessage)), failed.Err())
}
