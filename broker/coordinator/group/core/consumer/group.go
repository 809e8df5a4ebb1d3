package consumer

import (
	"encoding/binary"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// Group is a consumer group.
type Group struct {
	id string

	epoch int32
	hash  int64 // metadata hash of the subscribed topics at the last epoch bump

	target  kind.Target[[]assignor.Topic]
	members kind.Tree[*Member]
	static  kind.Tree[string] // instance ID → member ID
	owners  kind.Tree[string] // ownerKey → member that owns the partition or is revoking it

	topics      kind.Tree[subscriberCounts]
	expressions kind.Tree[int] // regular expression → number of subscribers
	resolved    kind.Tree[*Resolved]

	// contested is set once the records have shown two owners for one partition at the same time. From then on, a member's ownership is fully recomputed
	// on every change.
	contested bool

	bytes        int            // total size of the members' metadata
	unreconciled int            // number of members that are not Stable
	classic      int            // number of classic protocol members
	known        kind.Tree[int] // classic protocol name → number of members that support it

	// Whether the group epoch record and the partition metadata record exist.
	hasEpoch, hasTopics bool

	// checked is the metadata offset at which the hash was last verified, and checkedMs is the time of that check.
	checked   kafka.Offset
	checkedMs int64
	// resolving is the deadline of the shell's pending expression lookup.
	resolving int64
	// rejoining holds the classic members that were told to rejoin and have a JoinTimer.
	rejoining kind.Tree[struct{}]
}

var _ kind.Group = (*Group)(nil)

// subscriberCounts counts the subscriptions to a topic.
type subscriberCounts struct{ byName, byExpression int }

// New returns an empty group that has no records yet.
func New(id string) kind.Group { return newGroup(id) }

func newGroup(id string) *Group {
	return &Group{
		id: id, epoch: 1, checked: kafka.NoOffset, target: kind.NewTarget[[]assignor.Topic](),
		members: kind.NewTree[*Member](), static: kind.NewTree[string](), owners: kind.NewTree[string](),
		topics: kind.NewTree[subscriberCounts](), expressions: kind.NewTree[int](), resolved: kind.NewTree[*Resolved](),
		known: kind.NewTree[int](), rejoining: kind.NewTree[struct{}](),
	}
}

// Copy implements kind.Group.
func (g *Group) Copy() kind.Group {
	c := &struct { // a single allocation, because even a batch with one heartbeat copies the group
		Group
		target             kind.SortedTree[[]assignor.Topic]
		members            kind.SortedTree[*Member]
		static, owners     kind.SortedTree[string]
		topics             kind.SortedTree[subscriberCounts]
		expressions, known kind.SortedTree[int]
		resolved           kind.SortedTree[*Resolved]
		rejoining          kind.SortedTree[struct{}]
	}{Group: *g}
	c.Group.target.Of, c.Group.members = c.target.CopyOf(g.target.Of), c.members.CopyOf(g.members)
	c.Group.static, c.Group.owners = c.static.CopyOf(g.static), c.owners.CopyOf(g.owners)
	c.Group.topics, c.Group.resolved = c.topics.CopyOf(g.topics), c.resolved.CopyOf(g.resolved)
	c.Group.expressions, c.Group.known = c.expressions.CopyOf(g.expressions), c.known.CopyOf(g.known)
	c.Group.rejoining = c.rejoining.CopyOf(g.rejoining)
	return &c.Group
}

// Fold implements kind.Group.
func (g *Group) Fold(k kind.Key, value []byte) error {
	switch k.Type {
	case typeGroup:
		if value == nil {
			*g = *newGroup(g.id) // this tombstone is written last
			return nil
		}
		epoch, hash, err := kind.ReadEpochValue(value)
		if err != nil {
			return err
		}
		g.epoch, g.hash, g.hasEpoch = epoch, hash, true
	case typeTopics:
		g.hasTopics = value != nil
	case typeMember, typeCurrent:
		return g.foldMember(k, value)
	case typeTarget:
		return g.target.FoldEpoch(value)
	case typeMemberTarget:
		return g.target.FoldMember(k.Part, value, kind.ReadTopics)
	case typeExpression:
		e, err := kind.ReadValue(value, readResolved)
		if err != nil {
			return err
		}
		g.resolve(k.Part, e)
	}
	return nil
}

func (g *Group) foldMember(k kind.Key, value []byte) (err error) {
	old := g.member(k.Part)
	if value == nil && (k.Type == typeMember || old == nil) {
		g.remove(k.Part)
		return nil
	}
	var m *Member
	if old != nil {
		m = new(*old)
	} else {
		m = newMember(k.Part)
	}
	if k.Type == typeMember {
		if err = m.readMetadata(value); err == nil {
			g.put(m)
		}
	} else if err = m.readCurrent(value); err == nil {
		g.updateAssignment(old, m)
	}
	return err
}

// IsDeleted implements kind.Group.
func (g *Group) IsDeleted() bool {
	return !g.hasEpoch && g.target.IsDeleted() && !g.hasTopics && g.members.Len() == 0 && g.resolved.Len() == 0
}

// Keys implements kind.Group.
func (g *Group) Keys() []kind.Key {
	members := g.members.Keys()
	return kind.Keys(g.id, []kind.Parts{
		{Type: typeCurrent, Of: members}, {Type: typeMemberTarget, Of: g.target.Of.Keys()}, {Type: typeTarget},
		{Type: typeMember, Of: members}, {Type: typeExpression, Of: g.resolved.Keys()}, {Type: typeTopics}, {Type: typeGroup},
	})
}

func (g *Group) member(id string) *Member { return g.members.Find(id) }

// staticMember returns the member with the given instance ID, or nil.
func (g *Group) staticMember(instance *string) *Member {
	return kind.StaticMember(g.members, g.static, instance)
}

// put replaces or adds a member.
func (g *Group) put(m *Member) {
	if old, had := g.members.Set(m.ID, m); had {
		g.count(old, -1)
	}
	g.count(m, 1)
}

// updateAssignment replaces a member with a version that has the same metadata but a different assignment or epoch. This is frequent and usually changes few
// partitions, so move updates only the difference.
func (g *Group) updateAssignment(old, m *Member) {
	if old == nil || g.contested {
		g.put(m)
		return
	}
	g.members.Set(m.ID, m)
	if m.State != Stable {
		g.unreconciled++
	}
	if old.State != Stable {
		g.unreconciled--
	}
	g.setOwnership(m, without(old.Assigned, m), false)
	g.setOwnership(m, without(old.Revoking, m), false)
	g.setOwnership(m, without(m.Assigned, old), true)
	g.setOwnership(m, without(m.Revoking, old), true)
}

func (g *Group) remove(id string) {
	if old, had := g.members.Delete(id); had {
		g.count(old, -1)
	}
	g.rejoining.Delete(id)
}

// count adds a member to the group's indexes and counters (by = 1) or removes it (by = -1).
func (g *Group) count(m *Member, by int) {
	g.bytes += by * m.size()
	if m.State != Stable {
		g.unreconciled += by
	}
	for _, topic := range m.Topics {
		g.countSubscribers(topic, by, 0)
	}
	if e := m.expression(); e != "" {
		kind.Count(g.expressions, e, by)
	}
	m.IndexInstance(g.static, by > 0)
	if m.Classic != nil {
		g.classic += by
		for _, p := range m.Classic.Protocols {
			kind.Count(g.known, p.Name, by)
		}
	}
	g.setOwnership(m, m.Assigned, by > 0)
	g.setOwnership(m, m.Revoking, by > 0)
}

// setOwnership adds a member's partitions to the ownership index or removes them.
func (g *Group) setOwnership(m *Member, list []Held, has bool) {
	for _, h := range list {
		for _, n := range h.Partitions {
			key := ownerKey(h.ID, n)
			if has {
				before, had := g.owners.Set(key, m.ID)
				g.contested = g.contested || had && before != m.ID
			} else if g.owners.Find(key) == m.ID {
				g.owners.Delete(key)
			}
		}
	}
}

func ownerKey(id kafka.TopicID, partition int32) string {
	b := make([]byte, 0, len(id)+4)
	return string(binary.BigEndian.AppendUint32(append(b, id[:]...), uint32(partition)))
}

// isOwned reports whether any member owns the partition.
func (g *Group) isOwned(id kafka.TopicID, partition int32) bool {
	return g.owners.Has(ownerKey(id, partition))
}

// countSubscribers adjusts the subscription counts of a topic.
func (g *Group) countSubscribers(topic string, byName, byExpression int) {
	r := g.topics.Find(topic)
	r.byName, r.byExpression = r.byName+byName, r.byExpression+byExpression
	if r.byName <= 0 && r.byExpression <= 0 {
		g.topics.Delete(topic)
	} else {
		g.topics.Set(topic, r)
	}
}

// resolve sets the topics that a regular expression matches. A nil value marks the expression as unresolved.
func (g *Group) resolve(expression string, to *Resolved) {
	if old, had := g.resolved.Delete(expression); had {
		for _, topic := range old.Topics {
			g.countSubscribers(topic, 0, -1)
		}
	}
	if to == nil {
		return
	}
	g.resolved.Set(expression, to)
	for _, topic := range to.Topics {
		g.countSubscribers(topic, 0, 1)
	}
}

// homogeneous reports whether the subscriptions are homogeneous. That is the case if all members subscribe to the same topic names, or to the same regular
// expression and nothing else (ConsumerGroup.subscriptionType).
func (g *Group) homogeneous() bool {
	n := g.members.Len()
	same := func(r subscriberCounts) bool { return r.byName == n }
	if _, subscribe, ok := g.expressions.GetAt(0); ok {
		if subscribe != n {
			return false
		}
		same = func(r subscriberCounts) bool { return r.byName == 0 && r.byExpression == 1 }
	}
	for _, r := range g.topics.Scan {
		if !same(r) {
			return false
		}
	}
	return true
}
