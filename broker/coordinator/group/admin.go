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

// OffsetFetch reads the committed offsets of groups. The handler has already converted the request to the v8 form, and resolved each topic ID to its
// name. With RequireStable, it waits until all earlier offset commits are committed in the log, and it reports offsets that are pending in open transactions.
func (g *Groups) OffsetFetch(ctx context.Context, c core.Client, q *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	a := q.ResponseKind().(*kmsg.OffsetFetchResponse)
	for i := range q.Groups {
		a.Groups = append(a.Groups, g.fetch(ctx, c, &q.Groups[i], q.RequireStable))
	}
	return a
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
	a := q.ResponseKind().(*kmsg.DescribeGroupsResponse)
	for _, id := range q.Groups {
		d, code := g.readGroup(ctx, id, func(s *core.State) kmsg.DescribeGroupsResponseGroup { return s.Describe(q.Version, id) })
		if code != errcode.None {
			d = kmsg.NewDescribeGroupsResponseGroup()
			d.Group, d.ErrorCode = id, int16(code)
		}
		a.Groups = append(a.Groups, d)
	}
	return a
}

// ListGroups lists the groups of all partitions that this broker leads. If a partition is still loading, the whole request fails with
// COORDINATOR_LOAD_IN_PROGRESS, so that a client cannot mistake a partial list for a complete one. A partition whose leadership was just lost is
// skipped.
func (g *Groups) ListGroups(ctx context.Context, q *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	a := q.ResponseKind().(*kmsg.ListGroupsResponse)
	a.Groups = []kmsg.ListGroupsResponseGroup{}
	states, types := core.NewListFilter(q.StatesFilter), core.NewListFilter(q.TypesFilter)
	for _, p := range g.Led() {
		found, code := g.read(ctx, p, func(s *core.State) []kmsg.ListGroupsResponseGroup { return s.List(states, types) })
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
		_, code := g.read(ctx, p, func(s *core.State) any {
			s.Count(&counts)
			return nil
		})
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
	a := q.ResponseKind().(*kmsg.DeleteGroupsResponse)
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
