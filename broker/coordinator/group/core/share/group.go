package share

import (
	"cmp"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Group is a share group.
type Group struct {
	id string

	epoch int32
	hash  int64 // metadata hash of the subscribed topics at the last epoch bump

	target   kind.Target[[]assignor.Topic]
	members  kind.Tree[*Member]
	topics   kind.Tree[int] // number of subscribers by topic name
	bytes    int            // total size of the members' metadata
	progress *progress      // nil if the record does not exist

	hasEpoch bool // whether the group epoch record exists

	transientState
}

// transientState holds the group's in-memory state, mostly cached results of checks. It is not persisted.
type transientState struct {
	// checked is the metadata offset at which the hash was last verified, and checkedMs is the time of that check.
	checked   kafka.Offset
	checkedMs int64
	// known is the metadata offset at which all subscribed partitions were last found to be initialized or initializing.
	known kafka.Offset
	// allAssigned is set if the target assignment contains every initialized partition that the group subscribes to.
	allAssigned bool
	// initRequestedMs is the time of the last initialization request.
	initRequestedMs int64
	// retained lists the deleted topics that are within their restore window, without partitions. It is immutable, and an update replaces it.
	retained Parts
}

var _ kind.Group = (*Group)(nil)

// New returns an empty group that has no records yet.
func New(id string) kind.Group { return newGroup(id) }

func newGroup(id string) *Group {
	return &Group{
		id: id, epoch: 1, target: kind.NewTarget[[]assignor.Topic](), members: kind.NewTree[*Member](),
		topics: kind.NewTree[int](), transientState: transientState{checked: kafka.NoOffset, known: kafka.NoOffset},
	}
}

// Copy implements kind.Group.
func (g *Group) Copy() kind.Group {
	c := *g
	c.target, c.members, c.topics = g.target.Copied(), g.members.Copied(), g.topics.Copied()
	return &c
}

// Fold implements kind.Group.
func (g *Group) Fold(k kind.Key, value []byte) error {
	switch k.Type {
	case typeGroup:
		if value == nil {
			*g = *newGroup(g.id) // this tombstone is written last
			return nil
		}
		epoch, hash, err := readGroup(value)
		if err != nil {
			return err
		}
		g.epoch, g.hash, g.hasEpoch = epoch, hash, true
	case typeMember, typeCurrent:
		return g.foldMember(k, value)
	case typeTarget:
		return g.target.FoldEpoch(value)
	case typeMemberTarget:
		err := g.target.FoldMember(k.Part, value, kind.ReadTopics)
		g.allAssigned = g.allAssigned && err != nil
		return err
	case typeProgress:
		p, err := kind.ReadValue(value, readProgress)
		if err != nil {
			return err
		}
		g.progress, g.known, g.allAssigned = p, kafka.NoOffset, false
	}
	return nil
}

func (g *Group) foldMember(k kind.Key, value []byte) error {
	old := g.member(k.Part)
	if value == nil && (k.Type == typeMember || old == nil) {
		if _, had := g.members.Delete(k.Part); had {
			g.countSubscription(old, -1)
		}
		return nil
	}
	m := new(*cmp.Or(old, newMember(k.Part)))
	read := m.readMetadata
	if k.Type == typeCurrent {
		read = m.readCurrent
	}
	if err := read(value); err != nil {
		return err
	}
	if k.Type == typeMember {
		g.known, g.allAssigned = kafka.NoOffset, false
	}
	g.put(m)
	return nil
}

// IsDeleted implements kind.Group.
func (g *Group) IsDeleted() bool {
	return !g.hasEpoch && g.target.IsDeleted() && g.progress == nil && g.members.Len() == 0
}

// Keys implements kind.Group.
func (g *Group) Keys() []kind.Key {
	members := g.members.Keys()
	return kind.Keys(g.id, []kind.Parts{
		{Type: typeCurrent, Of: members}, {Type: typeMemberTarget, Of: g.target.Of.Keys()}, {Type: typeTarget},
		{Type: typeMember, Of: members}, {Type: typeProgress}, {Type: typeGroup},
	})
}

func (g *Group) member(id string) *Member { return g.members.Find(id) }

// put replaces or adds a member.
func (g *Group) put(m *Member) {
	if old, had := g.members.Set(m.ID, m); had {
		g.countSubscription(old, -1)
	}
	g.countSubscription(m, 1)
}

// countSubscription adds a member's subscription to the group's counters (by = 1) or removes it (by = -1).
func (g *Group) countSubscription(m *Member, by int) {
	g.bytes += by * m.size()
	for _, topic := range m.Topics {
		kind.Count(g.topics, topic, by)
	}
}

// Members implements kind.Group.
func (g *Group) Members() int { return g.members.Len() }

// Subscribed implements kind.Group. A share group has no offsets that could expire.
func (g *Group) Subscribed(string) bool { return false }

// UnsubscribedSince implements kind.Group. A share group's progress is not stored as committed offsets.
func (g *Group) UnsubscribedSince(string) (sinceMs int64, unread bool) { return 0, true }

// MayCommit implements kind.Group. A share group has no committed offsets (ShareGroup.validateOffsetCommit).
func (g *Group) MayCommit(*kind.Commit) errcode.Code { return errcode.GroupIDNotFound }

// MayFetch implements kind.Group. A fetch succeeds and returns no offsets.
func (g *Group) MayFetch(*string, int32) errcode.Code { return errcode.None }
