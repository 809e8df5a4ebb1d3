package share

import (
	"kvorum/broker/group/assignor"
	"kvorum/broker/group/kind"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Group is a share group.
type Group struct {
	id string

	epoch int32
	hash  int64 // of the topics that are subscribed to, when the epoch was last raised

	target   kind.Target[[]assignor.Topic]
	members  kind.Tree[*Member]
	topics   kind.Tree[int] // members that subscribe to each
	bytes    int            // of what the members have said of themselves
	progress *progress      // nil: none is on record

	hasEpoch bool // an epoch is on record

	seen
}

// seen is what was found out since something has changed; it is not on record.
type seen struct {
	// checked is the metadata with which the hash was last compared, at checkedMs.
	checked   kafka.Offset
	checkedMs int64
	// known is the metadata of which the share coordinator knows, or is told, all partitions that
	// the group subscribes to.
	known kafka.Offset
	// given says that everything that it knows and the group subscribes to is in the target.
	given bool
	// toldMs is when it was last told of partitions.
	toldMs int64
	// retained are the deleted topics whose restore window is running, without partitions. It is replaced, never changed.
	retained Parts
}

var _ kind.Group = (*Group)(nil)

// New makes a group without members, of which nothing is on record.
func New(id string) kind.Group { return newGroup(id) }

func newGroup(id string) *Group {
	return &Group{
		id: id, epoch: 1, target: kind.NewTarget[[]assignor.Topic](), members: kind.NewTree[*Member](),
		topics: kind.NewTree[int](), seen: seen{checked: kafka.NoOffset, known: kafka.NoOffset},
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
	if value == nil {
		g.forget(k)
		return nil
	}
	switch k.Type {
	case typeGroup:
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
		err := g.target.FoldMember(k.Part, value, kind.ReadTopicsValue)
		g.given = g.given && err != nil
		return err
	case typeProgress:
		p, err := readProgress(value)
		if err != nil {
			return err
		}
		g.progress, g.known, g.given = p, kafka.NoOffset, false
	}
	return nil
}

func (g *Group) foldMember(k kind.Key, value []byte) error {
	m := newMember(k.Part)
	if old := g.member(k.Part); old != nil {
		*m = *old
	}
	read := m.readMetadata
	if k.Type == typeCurrent {
		read = m.readCurrent
	}
	if err := read(value); err != nil {
		return err
	}
	if k.Type == typeMember {
		g.known, g.given = kafka.NoOffset, false
	}
	g.put(m)
	return nil
}

// forget folds a tombstone.
func (g *Group) forget(k kind.Key) {
	switch k.Type {
	case typeGroup:
		*g = *newGroup(g.id) // it comes last
	case typeMember:
		if old, had := g.members.Delete(k.Part); had {
			g.subscribe(old, -1)
		}
	case typeTarget:
		g.target.ForgetEpoch()
	case typeMemberTarget:
		g.target.Of.Delete(k.Part)
		g.given = false
	case typeCurrent:
		if old := g.member(k.Part); old != nil {
			m := *old
			m.Epoch, m.Previous, m.Assigned = leaving, leaving, nil
			g.put(&m)
		}
	case typeProgress:
		g.progress, g.known, g.given = nil, kafka.NoOffset, false
	}
}

// Gone implements kind.Group.
func (g *Group) Gone() bool {
	return !g.hasEpoch && g.target.Gone() && g.progress == nil && g.members.Len() == 0
}

// Keys implements kind.Group.
func (g *Group) Keys() []kind.Key {
	members := g.members.Keys()
	return kind.Keys(g.id, []kind.Parts{
		{Type: typeCurrent, Of: members}, {Type: typeMemberTarget, Of: g.target.Of.Keys()}, {Type: typeTarget},
		{Type: typeMember, Of: members}, {Type: typeProgress}, {Type: typeGroup},
	})
}

func (g *Group) member(id string) *Member {
	m, _ := g.members.Get(id)
	return m
}

// put replaces or adds a member.
func (g *Group) put(m *Member) {
	if old := g.member(m.ID); old != nil {
		g.subscribe(old, -1)
	}
	g.members.Set(m.ID, m)
	g.subscribe(m, 1)
}

// subscribe counts what a member subscribes to.
func (g *Group) subscribe(m *Member, by int) {
	g.bytes += by * m.size()
	for _, topic := range m.Topics {
		kind.Count(g.topics, topic, by)
	}
}

// Members implements kind.Group.
func (g *Group) Members() int { return g.members.Len() }

// reads reports whether a member subscribes to a topic.
func (g *Group) reads(topic string) bool {
	_, reads := g.topics.Get(topic)
	return reads
}

// Subscribed implements kind.Group. A share group has no offsets that could expire.
func (g *Group) Subscribed(string) bool { return false }

// Unread implements kind.Group: where the group is is not among the offsets.
func (g *Group) Unread(string) (sinceMs int64, unread bool) { return 0, true }

// MayCommit implements kind.Group: a share group has no offsets (ShareGroup.validateOffsetCommit).
func (g *Group) MayCommit(*kind.Commit) errors.Code { return errors.GroupIDNotFound }

// MayFetch implements kind.Group: there are no offsets, which is no error.
func (g *Group) MayFetch(*string, int32) errors.Code { return errors.None }
