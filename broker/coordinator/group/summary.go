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
		var found []kmsg.ListGroupsResponseGroup
		if g.read(ctx, p, func(s *core.State) { found = s.List(nil, nil) }) != errcode.None {
			continue // the partition's loop may still write to found
		}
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
	p, err := g.PartitionOf(id)
	if err != nil {
		return Summary{}, false
	}
	var members int
	var fetched kmsg.OffsetFetchResponseGroup
	read := func(s *core.State) {
		members, fetched = s.Members(id), s.FetchOffsets(&kmsg.OffsetFetchRequestGroup{Group: id}, false)
	}
	if g.read(ctx, p, read) != errcode.None || errcode.Code(fetched.ErrorCode) != errcode.None {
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
