package group

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Summary holds what the lag metrics report about one group.
type Summary struct {
	ID      string
	Members int
	Offsets map[kafka.TopicPartition]kafka.Offset
}

// Summaries summarizes at most limit groups that this broker coordinates, in name order. Unlike ListGroups, it skips the partitions that are loading or
// cannot be loaded, so that one such partition does not hide the lag of all other groups. It omits a group that it cannot read before ctx is done.
func (g *Groups) Summaries(ctx context.Context, limit int) []Summary {
	var ids []string
	for _, p := range g.Led() {
		found, _ := g.read(ctx, p, func(s *core.State) []kmsg.ListGroupsResponseGroup { return s.List(nil, nil) })
		for _, listed := range found {
			ids = append(ids, listed.Group)
		}
	}
	slices.Sort(ids)
	var summaries []Summary
	for _, id := range ids[:min(len(ids), limit)] {
		if ctx.Err() != nil {
			break
		}
		if summary, ok := g.summarize(ctx, id); ok {
			summaries = append(summaries, summary)
		}
	}
	return summaries
}

// summarize returns false if the group's partition is unavailable. Unlike OffsetFetch, it does not wait until a new coordinator's log is committed, which
// would leave no time for the other groups. The offsets can therefore be older than the latest commit just after a failover.
func (g *Groups) summarize(ctx context.Context, id string) (Summary, bool) {
	var members int
	fetched, code := g.readGroup(ctx, id, func(s *core.State) kmsg.OffsetFetchResponseGroup {
		members = s.Members(id)
		return s.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: id}, false)
	})
	if code != errcode.None || errcode.Code(fetched.ErrorCode) != errcode.None {
		return Summary{}, false
	}
	summary := Summary{ID: id, Members: members, Offsets: map[kafka.TopicPartition]kafka.Offset{}}
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			if errcode.Code(p.ErrorCode) == errcode.None && p.Offset >= 0 {
				summary.Offsets[kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p.Partition)}] = kafka.Offset(p.Offset)
			}
		}
	}
	return summary, true
}
