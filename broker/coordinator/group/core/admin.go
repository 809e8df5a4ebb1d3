package core

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// List returns the groups that are in one of the given states and have one of the given types. An empty filter matches all groups. Matching is
// case-insensitive.
func (s *State) List(states, types ListFilter) []kmsg.ListGroupsResponseGroup {
	found := []kmsg.ListGroupsResponseGroup{}
	take := func(id, protocolType, state, kind string) {
		if states.matches(state) && types.matches(kind) {
			found = append(found, kmsg.ListGroupsResponseGroup{Group: id, ProtocolType: protocolType, GroupState: state, GroupType: kind})
		}
	}
	for id, g := range s.groups.Scan {
		if !s.isModern(id) {
			take(id, g.protocolType, g.phase.String(), "Classic")
		}
	}
	for id, o := range s.modernGroups.Scan {
		take(id, strings.ToLower(o.groupType.name), o.Phase(), o.groupType.name)
	}
	return found
}

// Members returns the number of members in a group of any type.
func (s *State) Members(id string) int {
	if o := s.modern(id); o != nil {
		return o.Members()
	}
	if g, ok := s.groups.Get(id); ok {
		return g.members.Len()
	}
	return 0
}

// ModernMemberCount returns the total number of members in all non-classic groups.
func (s *State) ModernMemberCount() (members int) {
	for _, o := range s.modernGroups.Scan {
		members += o.Members()
	}
	return members
}

// Counts holds the numbers of groups and offsets.
type Counts struct {
	Classic [Dead + 1]int  // classic groups by state
	ByType  map[string]int // non-classic groups by lower-case type name
	// States counts groups by type and state. Only the types that are already in the map are counted.
	States  map[string]map[string]int
	Offsets int // committed offsets of all groups
}

// ClassicGroups returns the number of classic groups in all states.
func (c *Counts) ClassicGroups() (n int) {
	for _, in := range c.Classic {
		n += in
	}
	return n
}

// Count adds this partition's groups and offsets to the given counts.
func (s *State) Count(to *Counts) {
	for id, g := range s.groups.Scan {
		if !s.isModern(id) {
			to.Classic[g.phase]++
		}
	}
	for _, o := range s.modernGroups.Scan {
		name := strings.ToLower(o.groupType.name)
		to.ByType[name]++
		if states := to.States[name]; states != nil {
			states[o.Phase()]++
		}
	}
	to.Offsets += s.offsets.Len()
}

// ListFilter is a sorted list of lower-case states or types, so that its length hardly affects the cost per group. An empty filter matches everything.
type ListFilter []string

// NewListFilter returns the filter for the names in a request, ignoring case and surrounding whitespace.
func NewListFilter(names []string) ListFilter {
	f := make(ListFilter, len(names))
	for i, name := range names {
		f[i] = strings.ToLower(strings.TrimSpace(name))
	}
	slices.Sort(f)
	return f
}

func (f ListFilter) matches(name string) bool {
	if len(f) == 0 {
		return true
	}
	_, found := slices.BinarySearch(f, strings.ToLower(name))
	return found
}

// Describe describes one group. The group ID may be empty, because consumers without a group commit offsets under that ID. A group that does not
// exist is an error in v6 and later, and is reported as Dead in earlier versions.
func (s *State) Describe(version int16, id string) kmsg.DescribeGroupsResponseGroup {
	a := kmsg.NewDescribeGroupsResponseGroup()
	a.Group, a.State = id, Dead.String()
	g, ok := s.groups.Get(id)
	if !ok || s.isModern(id) {
		if version >= 6 {
			a.ErrorCode, a.ErrorMessage = s.notFound(id, "classic")
		}
		return a
	}
	a.State, a.ProtocolType = g.phase.String(), g.protocolType
	stable := g.phase == Stable
	if stable {
		a.Protocol = kind.Text(g.protocol)
	}
	for _, m := range g.all() {
		r := kmsg.NewDescribeGroupsResponseGroupMember()
		r.MemberID, r.InstanceID, r.ClientID, r.ClientHost = m.id, m.instance, m.clientID, m.clientHost
		r.MemberAssignment = m.assignment // also during a rebalance, because members continue to use it
		if stable {
			r.ProtocolMetadata = m.metadata(g.protocol)
		}
		a.Members = append(a.Members, r)
	}
	return a
}

// notFound returns the error code and message for the description of a group that does not exist or is not of the expected type.
func (s *State) notFound(id, expected string) (int16, *string) {
	err := errcode.New(errcode.GroupIDNotFound, "Group %s is not a %s group.", id, expected)
	if !s.groups.Has(id) {
		err = errcode.New(errcode.GroupIDNotFound, "Group %s not found.", id)
	}
	return int16(err.Code), &err.Message
}

// deleteGroups deletes empty groups and all their offsets. A group's own tombstone is written last, so that an interrupted deletion can be retried.
func (t *step) deleteGroups(q *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	a := kmsg.NewPtrDeleteGroupsResponse()
	t.out.Splittable = true
	for _, id := range q.Groups {
		r := kmsg.NewDeleteGroupsResponseGroup()
		r.Group = id
		g, ok := t.groups.Get(id)
		switch foreign := t.isModern(id); {
		case g != nil && g.phase != Empty, foreign && t.hasModernMember(id):
			r.ErrorCode = int16(errcode.NonEmptyGroup)
		case ok && t.shareGroup(id) != nil && !t.shareGroup(id).IsDeletable(t.env.Config.Topics):
			r.ErrorCode = int16(errcode.NonEmptyGroup) // the group has started to consume a partition since its state was deleted
		case !ok || foreign && !t.isEmptyConvertible(id) && t.shareGroup(id) == nil:
			r.ErrorCode = int16(errcode.GroupIDNotFound)
		default:
			t.deleteGroup(g)
		}
		a.Groups = append(a.Groups, r)
	}
	return a
}

func (t *step) deleteGroup(g *group) {
	prefix := offsetPrefix(g.id)
	for _, key := range withPrefix(t.offsets, prefix) {
		t.dropOffset(key)
		t.out.Deletions++
	}
	for _, key := range withPrefix(t.open, prefix) {
		if t.open.Has(key) { // dropping a partition also drops the pending offsets of other producers
			t.dropOffset(key[:len(key)-producerKeySize])
			t.out.Deletions++
		}
	}
	for _, key := range withPrefix(t.retained, retainedPrefix(g.id)) {
		t.dropRetained(key)
	}
	t.dropGroup(g)
}

// dropOffset writes the tombstone of an offset.
func (t *step) dropOffset(key string) {
	t.removeOffset(key)
	t.write(logcore.Record{Key: []byte(key)})
}

// dropGroup writes the tombstone of a group and discards its pending member IDs.
func (t *step) dropGroup(g *group) {
	if t.isModern(g.id) {
		t.dropModern(g.id)
		return
	}
	for _, id := range g.pendingMembers.Keys() {
		t.stopTimer(SessionTimer, g, id)
	}
	t.groups.Delete(g.id)
	t.write(logcore.Record{Key: groupKey(g.id)})
}

// deleteOffsets deletes the committed offsets of topics that the group is not subscribed to (KIP-496).
func (t *step) deleteOffsets(q *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	a := kmsg.NewPtrOffsetDeleteResponse()
	t.out.Splittable = true
	g, ok := t.groups.Get(q.Group)
	switch {
	case q.Group == "":
		a.ErrorCode = int16(errcode.InvalidGroupID)
		return a
	case !ok || t.isModern(q.Group) && !t.hasClassicOffsets(q.Group):
		a.ErrorCode = int16(errcode.GroupIDNotFound)
		return a
	case g.phase != Empty && g.protocolType != consumerType:
		a.ErrorCode = int16(errcode.NonEmptyGroup)
		return a
	}
	for _, topic := range q.Topics {
		r := kmsg.NewOffsetDeleteResponseTopic()
		r.Topic = topic.Topic
		for _, p := range topic.Partitions {
			rp := kmsg.NewOffsetDeleteResponseTopicPartition()
			rp.Partition = p.Partition
			key := string(offsetRef{q.Group, topic.Topic, kafka.PartitionID(p.Partition)}.key())
			switch {
			case t.subscribed(g, topic.Topic):
				rp.ErrorCode = int16(errcode.GroupSubscribedToTopic)
			case t.offsets.Has(key) || t.isPending(key):
				t.dropOffset(key)
				t.out.Deletions++
			}
			r.Partitions = append(r.Partitions, rp)
		}
		a.Topics = append(a.Topics, r)
	}
	return a
}
