package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/share"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

var shareGroups = &groupType{
	name: "Share", types: share.Types, make: share.New, rules: func(c *Config) any { return &c.Share },
	rebalances: func(d *Counters) *int { return &d.ShareRebalances },
}

func (s *State) shareGroup(id string) *share.Group { return s.typed[*share.Group](id) }

// routeShare routes a request to its share group. It creates the group if a new member joins or an admin client sets the start offsets
// (GroupMetadataManager.getOrMaybeCreateShareGroup).
func (t *step) routeShare(r Request) {
	id, creates, noun, rejected := "", true, "Group", func(err error) kmsg.Response { return share.ErrorResponse(err) }
	switch q := r.Body.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		if id, creates = q.GroupID, q.MemberEpoch == 0; q.MemberEpoch > 0 {
			noun = "Share group"
		}
	case *kmsg.AlterShareGroupOffsetsRequest:
		id, rejected = q.GroupID, share.AlterErrorResponse
	case *kmsg.DeleteShareGroupOffsetsRequest:
		id, creates, rejected = q.GroupID, false, share.DeleteErrorResponse
	}
	switch {
	case t.shareGroup(id) != nil:
	case t.groups.Has(id):
		t.respond(r.Token, rejected(errcode.New(errcode.GroupIDNotFound, "Group %s is not a share group.", id)))
		return
	case !creates:
		t.respond(r.Token, rejected(errcode.New(errcode.GroupIDNotFound, "%s %s not found.", noun, id)))
		return
	default:
		t.createModern(id, shareGroups)
	}
	t.deliver(r, id)
}

// notifyTopicsDeleted notifies share groups of deleted topics.
func (t *step) notifyTopicsDeleted(topics map[string]kafka.TopicID) {
	gone := map[kafka.TopicID]bool{}
	for _, id := range topics {
		gone[id] = true
	}
	t.notifyShareGroups(share.TopicsDeleted(gone), func(g *share.Group) bool { return g.HasAnyTopic(gone) })
}

// notifyShareGroups delivers an event to the share groups that it affects.
func (t *step) notifyShareGroups(event any, affected func(*share.Group) bool) {
	for _, id := range t.modernGroups.Keys() {
		if g := t.shareGroup(id); g != nil && affected(g) {
			t.notify(id, event)
		}
	}
}

// DescribeShare describes one share group.
func (s *State) DescribeShare(c *Config, id string) kmsg.ShareGroupDescribeResponseGroup {
	if g := s.shareGroup(id); g != nil {
		return g.Describe(c.Topics)
	}
	a := kmsg.NewShareGroupDescribeResponseGroup()
	a.GroupID = id
	a.ErrorCode, a.ErrorMessage = s.notFound(id, "share")
	return a
}

// IsShareGroup reports whether a share group with the given ID exists.
func (s *State) IsShareGroup(id string) bool { return s.shareGroup(id) != nil }

// IsInitializing reports whether a share group has partitions that the share coordinators are still initializing.
func (s *State) IsInitializing(id string) bool {
	g := s.shareGroup(id)
	return g != nil && g.IsInitializing()
}

// SharePartitions returns the partitions that a share group has started to consume, or nil if the group does not exist.
func (s *State) SharePartitions(id string) share.Parts {
	if g := s.shareGroup(id); g != nil {
		return g.InitializedPartitions()
	}
	return nil
}
