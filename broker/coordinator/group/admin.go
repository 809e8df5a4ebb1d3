package group

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/share"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// OffsetFetch reads the committed offsets of one group (before v8) or of several groups. With RequireStable, it waits until all earlier offset
// commits are committed in the log, and it reports offsets that are pending in open transactions. For v10, the handler has already resolved each
// topic ID to its name.
func (g *Groups) OffsetFetch(ctx context.Context, c core.Client, q *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	a := kmsg.NewPtrOffsetFetchResponse()
	a.Version = q.Version
	if q.Version >= 8 {
		for i := range q.Groups {
			a.Groups = append(a.Groups, g.fetch(ctx, c, &q.Groups[i], q.RequireStable))
		}
		return a
	}
	one := kmsg.OffsetFetchRequestGroup{Group: q.Group}
	if q.Topics != nil {
		one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(q.Topics))
	}
	for _, t := range q.Topics {
		one.Topics = append(one.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	r := g.fetch(ctx, c, &one, q.RequireStable)
	a.ErrorCode = r.ErrorCode
	if r.ErrorCode != 0 && q.Version < 2 {
		r.Topics = failedTopics(one.Topics, r.ErrorCode) // these versions have no top-level error code
	}
	for _, t := range r.Topics {
		topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		a.Topics = append(a.Topics, topic)
	}
	return a
}

func failedTopics(topics []kmsg.OffsetFetchRequestGroupTopic, code int16) []kmsg.OffsetFetchResponseGroupTopic {
	var failed []kmsg.OffsetFetchResponseGroupTopic
	for _, t := range topics {
		r := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			none := ""
			r.Partitions = append(r.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
				Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: &none, ErrorCode: code,
			})
		}
		failed = append(failed, r)
	}
	return failed
}

func (g *Groups) fetch(ctx context.Context, c core.Client, q *kmsg.OffsetFetchRequestGroup, stable bool) kmsg.OffsetFetchResponseGroup {
	body := &kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{*q}, RequireStable: stable}
	response := g.dispatch(ctx, q.Group, c, body)
	if fetched, ok := response.(*core.Fetched); ok {
		response = fetched.OffsetFetchResponse
		if code := g.checkFetched(ctx, q, stable, fetched.Unchecked); code != errcode.None {
			response = errorResponse(body, code)
		}
	}
	return response.(*kmsg.OffsetFetchResponse).Groups[0]
}

// DescribeGroups describes the requested groups. The handler fills in AuthorizedOperations.
func (g *Groups) DescribeGroups(ctx context.Context, q *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	a := kmsg.NewPtrDescribeGroupsResponse()
	a.Version = q.Version
	for _, id := range q.Groups {
		a.Groups = append(a.Groups, g.describe(ctx, q.Version, id))
	}
	return a
}

func (g *Groups) describe(ctx context.Context, version int16, id string) kmsg.DescribeGroupsResponseGroup {
	p, err := g.PartitionOf(id)
	code := errcode.CodeOf(err)
	if err == nil {
		var found kmsg.DescribeGroupsResponseGroup
		if code = g.read(ctx, p, func(s *core.State) { found = s.Describe(version, id) }); code == errcode.None {
			return found
		}
	}
	d := kmsg.NewDescribeGroupsResponseGroup()
	d.Group, d.ErrorCode = id, int16(code)
	return d
}

// ListGroups lists the groups of all partitions that this broker leads. If a partition is still loading, the whole request fails with
// COORDINATOR_LOAD_IN_PROGRESS, so that a client cannot mistake a partial list for a complete one. A partition whose leadership was just lost is
// skipped.
func (g *Groups) ListGroups(ctx context.Context, q *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	a := kmsg.NewPtrListGroupsResponse()
	a.Version = q.Version
	a.Groups = []kmsg.ListGroupsResponseGroup{}
	states, types := core.NewListFilter(q.StatesFilter), core.NewListFilter(q.TypesFilter)
	for _, p := range g.Led() {
		var found []kmsg.ListGroupsResponseGroup
		code := g.read(ctx, p, func(s *core.State) { found = s.List(states, types) })
		switch code {
		case errcode.None:
			a.Groups = append(a.Groups, found...)
		case errcode.NotCoordinator:
		default:
			a.Groups, a.ErrorCode = nil, int16(code)
			return a
		}
	}
	slices.SortFunc(a.Groups, func(x, y kmsg.ListGroupsResponseGroup) int { return strings.Compare(x.Group, y.Group) })
	return a
}

// Count counts the groups and offsets that this broker coordinates. Like Apache Kafka's GroupMetadataManager, it excludes partitions that are still
// loading. It returns false if ctx is done first.
func (g *Groups) Count(ctx context.Context) (core.Counts, bool) {
	counts := core.Counts{
		ByType: map[string]int{"consumer": 0, "share": 0, "streams": 0},
		States: map[string]map[string]int{
			"consumer": zeroCounts(consumer.Phases), "streams": zeroCounts(streams.Phases), "share": zeroCounts(share.Phases),
		},
	}
	for _, p := range g.Led() {
		code := g.read(ctx, p, func(s *core.State) { s.Count(&counts) })
		if code == errcode.CoordinatorNotAvailable { // the loop may still update counts, so do not return it
			return core.Counts{}, false
		}
	}
	return counts, true
}

// zeroCounts returns a count of zero for each state, so that states without groups are reported too.
func zeroCounts(states []string) map[string]int {
	counts := make(map[string]int, len(states))
	for _, state := range states {
		counts[state] = 0
	}
	return counts
}

// DeleteGroups deletes empty groups and their offsets. A group that is listed twice is deleted once.
func (g *Groups) DeleteGroups(ctx context.Context, c core.Client, q *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	a := kmsg.NewPtrDeleteGroupsResponse()
	a.Version = q.Version
	byPartition := map[kafka.PartitionID][]string{}
	seen := map[string]bool{}
	for _, id := range q.Groups {
		p, err := g.PartitionOf(id)
		switch {
		case seen[id]:
		case err != nil:
			a.Groups = append(a.Groups, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: int16(errcode.CodeOf(err))})
		default:
			byPartition[p] = append(byPartition[p], id)
		}
		seen[id] = true
	}
	for p, ids := range byPartition {
		ids, rejected := g.deleteShareState(ctx, c, p, ids)
		if a.Groups = append(a.Groups, rejected...); len(ids) == 0 {
			continue
		}
		part := &kmsg.DeleteGroupsRequest{Version: q.Version, Groups: ids}
		a.Groups = append(a.Groups, g.dispatch(ctx, ids[0], c, part).(*kmsg.DeleteGroupsResponse).Groups...)
	}
	return a
}
