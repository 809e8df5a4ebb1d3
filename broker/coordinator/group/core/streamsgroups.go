package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/protocol/errcode"
)

var streamsGroups = &groupType{
	name: "Streams", types: streams.Types, make: streams.New, rules: func(c *Config) any { return &c.Streams }, classic: true,
	rebalances: func(d *Counters) *int { return &d.StreamsRebalances },
}

// streamsHeartbeat routes a StreamsGroupHeartbeat to its group. If necessary, it creates the group or converts an empty classic group
// (GroupMetadataManager.getOrCreateStreamsGroup).
func (t *step) streamsHeartbeat(r Request, q *kmsg.StreamsGroupHeartbeatRequest) {
	if t.typed[*streams.Group](q.Group) == nil {
		if err := t.validateNewStreamsGroup(r, q); err != nil {
			t.respond(r.Token, streams.ErrorResponse(err))
			return
		}
		if g, exists := t.groups.Get(q.Group); exists {
			t.dropGroup(g)
		}
		t.createModern(q.Group, streamsGroups)
	}
	t.deliver(r, q.Group)
}

// validateNewStreamsGroup returns an error if this heartbeat cannot create a streams group with its group ID.
func (t *step) validateNewStreamsGroup(r Request, q *kmsg.StreamsGroupHeartbeatRequest) error {
	g, exists := t.groups.Get(q.Group)
	switch {
	case t.isModern(q.Group), exists && (g.phase != Empty || q.MemberEpoch != 0):
		return errcode.New(errcode.GroupIDNotFound, "Group %s is not a streams group.", q.Group)
	case q.MemberEpoch < 0:
		return errcode.New(errcode.GroupIDNotFound, "Group %s not found.", q.Group)
	case q.MemberEpoch > 0:
		return errcode.New(errcode.GroupIDNotFound, "Streams group %s not found.", q.Group)
	}
	groupEnv := kind.World{
		NowMs: t.env.NowMs, WallMs: t.env.WallMs, Topics: t.env.Config.Topics, Rules: &t.env.Config.Streams, Ranges: t.env.Config.Ranges,
	}
	return streams.ValidateFirstHeartbeat(&kind.Turn{World: groupEnv, Group: q.Group, Client: r.Client}, q)
}

// DescribeStreams describes one streams group. If description is set, the client has also requested the topology description.
func (s *State) DescribeStreams(id string, description bool) kmsg.StreamsGroupDescribeResponseGroup {
	if g := s.typed[*streams.Group](id); g != nil {
		return g.Describe(description)
	}
	a := kmsg.NewStreamsGroupDescribeResponseGroup()
	a.Group = id
	a.ErrorCode, a.ErrorMessage = s.notFound(id, "streams")
	return a
}
