package groups

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
)

// shareType is the type of a share group. Share coordinators store the offsets of these groups.
const shareType = "share"

// describeShare describes a share group. If several members consume a partition, the result assigns it to none of them.
func describeShare(ctx context.Context, coordinator *kgo.Broker, g *Group) (assigned, error) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = []string{g.Name}
	resp, err := coordinator.RetriableRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	reads := assigned{}
	for _, d := range resp.(*kmsg.ShareGroupDescribeResponse).Groups {
		if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
			return nil, err
		}
		g.State, g.Type, g.Assignor, g.Epoch, g.AssignmentEpoch = d.GroupState, shareType, d.Assignor, d.GroupEpoch, d.AssignmentEpoch
		for _, m := range d.Members {
			member := memberOf(m.MemberID, nil, m.ClientID, m.ClientHost)
			member.Epoch = max(m.MemberEpoch, 0)
			for _, t := range m.Assignment.TopicPartitions {
				member.has(t.Topic, "-", t.Partitions)
				reads.share(member, t.Topic, t.Partitions)
			}
			g.Members = append(g.Members, member)
		}
	}
	return reads, nil
}

func (a assigned) share(m Member, topic string, partitions []int32) {
	for _, p := range partitions {
		if _, shared := a[topic][p]; shared {
			a.give(Member{}, topic, []int32{p})
		} else {
			a.give(m, topic, []int32{p})
		}
	}
}

// shareOffsets returns the offsets of the partitions that a share group has started to consume.
func shareOffsets(ctx context.Context, c *conn.Cluster, group string) ([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		return g.Topics, kerr.ErrorForCode(g.ErrorCode)
	}
	return nil, errors.New("the response contains no group")
}

// addShareOffsets adds a share group's offsets and lag. The committed offset is the share-partition start offset, which is the first unfinished
// record.
func addShareOffsets(ctx context.Context, c *conn.Cluster, g *Group, reads assigned) error {
	topics, err := shareOffsets(ctx, c, g.Name)
	if err != nil || len(topics) == 0 {
		return err
	}
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Topic
	}
	logs, err := reached(ctx, c, names...)
	if err != nil {
		return err
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			o := Offset{Topic: t.Topic, Partition: p.Partition, Committed: p.StartOffset, Start: -1, End: -1}
			o.setBounds(logs)
			if o.Lag = p.Lag; p.ErrorCode != 0 {
				o.Error = kerr.ErrorForCode(p.ErrorCode).Error()
			}
			if m, ok := reads[t.Topic][p.Partition]; ok {
				o.Member, o.ClientID, o.Host = m.ID, m.ClientID, m.Host
			}
			g.TotalLag += max(o.Lag, 0)
			g.Offsets = append(g.Offsets, o)
		}
	}
	return nil
}

// committedShares returns a share group's start offsets in the same form as the committed offsets of other groups.
func committedShares(ctx context.Context, c *conn.Cluster, group string) (map[string]map[int32]int64, error) {
	topics, err := shareOffsets(ctx, c, group)
	found := map[string]map[int32]int64{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.StartOffset >= 0 {
				topicpart.Put(found, t.Topic, p.Partition, p.StartOffset)
			}
		}
	}
	return found, err
}

// seekShares resets the start offsets of a share group.
func seekShares(ctx context.Context, c *conn.Cluster, group string, plan []Seek) error {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	for _, s := range plan {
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
		return groupError("set the offsets of", group, err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("set the offset of group %s in %s-%d: %w", group, t.Topic, p.Partition, err)
			}
		}
	}
	return nil
}
