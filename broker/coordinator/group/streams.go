package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/protocol/errcode"
)

// StreamsGroupHeartbeat keeps a member of a streams group alive and returns its tasks (GroupCoordinatorService.streamsGroupHeartbeat).
func (g *Groups) StreamsGroupHeartbeat(ctx context.Context, c core.Client, q *kmsg.StreamsGroupHeartbeatRequest) *streams.Response {
	response, code := g.submit(ctx, q.Group, Request(c, [16]byte{}, nil, q))
	if a, ok := response.(*streams.Response); ok {
		return a
	}
	return streams.ErrorResponse(code.Err())
}

// StreamsGroupDescribe describes streams groups. The handler fills in AuthorizedOperations.
func (g *Groups) StreamsGroupDescribe(ctx context.Context, q *kmsg.StreamsGroupDescribeRequest) *kmsg.StreamsGroupDescribeResponse {
	a := q.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	for _, id := range q.Groups {
		d, code := g.describe(ctx, id, func(s *core.State) kmsg.StreamsGroupDescribeResponseGroup {
			return s.DescribeStreams(id, q.IncludeTopologyDescription)
		})
		if code != errcode.None {
			d = kmsg.NewStreamsGroupDescribeResponseGroup()
			d.Group, d.ErrorCode = id, int16(code)
		}
		a.Groups = append(a.Groups, d)
	}
	return a
}
