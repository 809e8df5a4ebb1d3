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
	p, err := g.PartitionOf(q.Group)
	code := errcode.CodeOf(err)
	if err == nil {
		var response any
		response, code = g.Submit(ctx, p, Request(c, [16]byte{}, q))
		if a, ok := response.(*streams.Response); ok {
			return a
		}
	}
	return streams.ErrorResponse(code.Err())
}

// StreamsGroupDescribe describes streams groups. The handler fills in AuthorizedOperations.
func (g *Groups) StreamsGroupDescribe(ctx context.Context, q *kmsg.StreamsGroupDescribeRequest) *kmsg.StreamsGroupDescribeResponse {
	a := kmsg.NewPtrStreamsGroupDescribeResponse()
	a.Version = q.Version
	for _, id := range q.Groups {
		a.Groups = append(a.Groups, g.describeStreams(ctx, id, q.IncludeTopologyDescription))
	}
	return a
}

func (g *Groups) describeStreams(ctx context.Context, id string, description bool) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	if d.Group = id; id == "" {
		d.ErrorCode = int16(errcode.InvalidGroupID)
		return d
	}
	p, err := g.PartitionOf(id)
	code := errcode.CodeOf(err)
	if err == nil {
		var found kmsg.StreamsGroupDescribeResponseGroup
		if code = g.read(ctx, p, func(s *core.State) { found = s.DescribeStreams(id, description) }); code == errcode.None {
			return found
		}
	}
	d.ErrorCode = int16(code)
	return d
}
