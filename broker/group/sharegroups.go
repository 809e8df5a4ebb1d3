package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/kind"
	"kvorum/broker/group/share"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

var shareGroups = &served{
	name: "Share", types: share.Types, make: share.New, rules: func(c *Config) any { return &c.Share },
	rebalances: func(d *Done) *int { return &d.ShareRebalances },
}

// shareGroup is a share group, or nil.
func (s *State) shareGroup(id string) *share.Group {
	if o := s.other(id); o != nil && o.served == shareGroups {
		return o.Group.(*share.Group)
	}
	return nil
}

// askShareGroup finds the group that a request is for, or makes it for a new member, and for an
// admin who sets where it begins (GroupMetadataManager.getOrMaybeCreateShareGroup).
func (t *step) askShareGroup(r Request) {
	id, makes, what, refused := "", true, "Group", func(err error) kmsg.Response { return share.Refused(err) }
	switch q := r.Body.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		if id, makes = q.GroupID, q.MemberEpoch == 0; q.MemberEpoch > 0 {
			what = "Share group"
		}
	case *kmsg.AlterShareGroupOffsetsRequest:
		id, refused = q.GroupID, share.RefusedAlter
	case *kmsg.DeleteShareGroupOffsetsRequest:
		id, makes, refused = q.GroupID, false, share.RefusedDelete
	}
	_, exists := t.groups.Get(id)
	switch {
	case t.shareGroup(id) != nil:
	case exists:
		t.answer(r.Token, refused(errors.New(errors.GroupIDNotFound, "Group %s is not a share group.", id)))
		return
	case !makes:
		t.answer(r.Token, refused(errors.New(errors.GroupIDNotFound, "%s %s not found.", what, id)))
		return
	default:
		t.found(id, shareGroups)
	}
	o := t.own(id)
	t.turn(o, r, func(turn *kind.Turn) { o.Ask(turn, r.Body) })
}

// forgetTopics tells share groups of topics that are gone.
func (t *step) forgetTopics(topics map[string]kafka.TopicID) {
	gone := map[kafka.TopicID]bool{}
	for _, id := range topics {
		gone[id] = true
	}
	t.tellShareGroups(share.TopicsDeleted(gone), func(g *share.Group) bool { return g.Keeps(gone) })
}

// tellShareGroups gives an event to the share groups that it affects.
func (t *step) tellShareGroups(event any, affected func(*share.Group) bool) {
	var readers []string
	t.others.Scan(func(id string, o *other) bool {
		if o.served == shareGroups && affected(o.Group.(*share.Group)) {
			readers = append(readers, id)
		}
		return true
	})
	for _, id := range readers {
		o := t.own(id)
		t.turn(o, Request{}, func(turn *kind.Turn) { o.Hear(turn, event) })
	}
}

// DescribeShare describes one share group.
func (s *State) DescribeShare(c *Config, id string) kmsg.ShareGroupDescribeResponseGroup {
	if g := s.shareGroup(id); g != nil {
		return g.Describe(c.Topics)
	}
	a := kmsg.NewShareGroupDescribeResponseGroup()
	message := fmt.Sprintf("Group %s is not a share group.", id)
	if _, ok := s.groups.Get(id); !ok {
		message = fmt.Sprintf("Group %s not found.", id)
	}
	a.GroupID, a.ErrorCode, a.ErrorMessage = id, int16(errors.GroupIDNotFound), &message
	return a
}

// IsShareGroup reports whether there is a share group of the name.
func (s *State) IsShareGroup(id string) bool { return s.shareGroup(id) != nil }

// Introduces reports whether the share coordinators are told of partitions that a share group is to
// read.
func (s *State) Introduces(id string) bool {
	g := s.shareGroup(id)
	return g != nil && g.Introduces()
}

// SharedParts are the partitions that a share group has begun to read; none if there is no such
// group.
func (s *State) SharedParts(id string) share.Parts {
	if g := s.shareGroup(id); g != nil {
		return g.Known()
	}
	return nil
}
