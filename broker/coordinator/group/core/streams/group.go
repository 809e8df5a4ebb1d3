package streams

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// Group is a streams group.
type Group struct {
	id string
	summary

	target       kind.Target[Roles]
	members      kind.Tree[*Member]
	static       kind.Tree[string]   // instance ID → member ID
	holders      kind.Tree[struct{}] // holderKey of each task that a member owns or is revoking
	bytes        int                 // total size of the members' metadata
	unreconciled int                 // number of members that are not Stable

	topology      *Topology         // nil until the first member joins
	subtopologyOf map[string]string // input topic → subtopology ID; immutable, replaced on update

	hasSummary bool // whether the group metadata record exists

	transientState
}

// transientState holds the state that is not persisted. A new coordinator rebuilds it.
type transientState struct {
	// layout is the topology configured against the metadata at offset checked. checkedMs is the time of that check.
	layout    *Layout
	checked   kafka.Offset
	checkedMs int64
	// waiting is set during the initial rebalance delay, which lets more members join before the first assignment.
	waiting bool
	offsets kind.Tree[offsets] // by member ID
	// shutdownRequester is the member that requested a shutdown of the whole application.
	shutdownRequester string
	// endpointEpoch is the epoch of the endpoint information that members receive.
	endpointEpoch int32
}

var _ kind.Group = (*Group)(nil)

// New returns an empty group that has no records yet.
func New(id string) kind.Group { return newGroup(id) }

func newGroup(id string) *Group {
	return &Group{
		id: id, summary: newSummary(), target: kind.NewTarget[Roles](), members: kind.NewTree[*Member](),
		static: kind.NewTree[string](), holders: kind.NewTree[struct{}](),
		transientState: transientState{checked: kafka.NoOffset, offsets: kind.NewTree[offsets]()},
	}
}

// Copy implements kind.Group.
func (g *Group) Copy() kind.Group {
	c := *g
	c.target, c.members, c.static = g.target.Copied(), g.members.Copied(), g.static.Copied()
	c.holders, c.offsets = g.holders.Copied(), g.offsets.Copied()
	return &c
}

// Fold implements kind.Group.
func (g *Group) Fold(k kind.Key, value []byte) error {
	switch k.Type {
	case typeGroup:
		if value == nil {
			t := g.topology // Apache Kafka writes the topology's tombstone after this one
			*g = *newGroup(g.id)
			g.setTopology(t)
			return nil
		}
		s, err := readSummary(value)
		if err != nil {
			return err
		}
		if s.hash != g.summary.hash {
			g.layout = nil // it describes other topics
		}
		g.summary, g.hasSummary = s, true
	case typeMember, typeCurrent:
		return g.foldMember(k, value)
	case typeTarget:
		return g.target.FoldEpoch(value)
	case typeMemberTarget:
		return g.target.FoldMember(k.Part, value, readTargetRoles)
	case typeTopology:
		t, err := readTopology(value)
		if err != nil {
			return err
		}
		g.setTopology(t)
	}
	return nil
}

func (g *Group) foldMember(k kind.Key, value []byte) error {
	old := g.member(k.Part)
	if value == nil && (k.Type == typeMember || old == nil) {
		g.remove(k.Part)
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
	g.put(m)
	return nil
}

// setTopology sets the group's topology, or clears it if t is nil.
func (g *Group) setTopology(t *Topology) {
	g.topology, g.subtopologyOf, g.layout = t, nil, nil
	if t == nil {
		return
	}
	g.subtopologyOf = map[string]string{}
	for _, s := range byID(t) {
		for _, topic := range inputs(s) {
			g.subtopologyOf[topic] = s.SubtopologyID
		}
	}
}

// IsDeleted implements kind.Group.
func (g *Group) IsDeleted() bool {
	return !g.hasSummary && g.target.IsDeleted() && g.topology == nil && g.members.Len() == 0
}

// Keys implements kind.Group.
func (g *Group) Keys() []kind.Key {
	members := g.members.Keys()
	return kind.Keys(g.id, []kind.Parts{
		{Type: typeCurrent, Of: members}, {Type: typeMemberTarget, Of: g.target.Of.Keys()}, {Type: typeTarget},
		{Type: typeMember, Of: members}, {Type: typeTopology}, {Type: typeGroup},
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

func (g *Group) remove(id string) {
	if old, had := g.members.Delete(id); had {
		g.count(old, -1)
	}
	g.offsets.Delete(id)
	if g.members.Len() == 0 {
		g.shutdownRequester = ""
	}
}

// count adds a member to the group's indexes and counters (by = 1) or removes it (by = -1).
func (g *Group) count(m *Member, by int) {
	g.bytes += by * m.size()
	if m.State != Stable {
		g.unreconciled += by
	}
	m.IndexInstance(g.static, by > 0)
	for _, tasks := range []Roles{m.Assigned, m.Revoking} {
		for role := range roles {
			for _, t := range tasks[role] {
				if key := holderKey(role, t, m.Process, m.ID); by > 0 {
					g.holders.Set(key, struct{}{})
				} else {
					g.holders.Delete(key)
				}
			}
		}
	}
}

// holderKey returns the index key for a task in a role, followed by the owner's process ID and member ID. Omitting the member ID, or both IDs, yields
// a prefix that matches all members of the process, or all processes.
func holderKey(role Role, t Task, owner ...string) string {
	b := kbin.AppendInt32(kbin.AppendCompactString([]byte{byte(role)}, t.Subtopology), t.Partition)
	for _, part := range owner {
		b = kbin.AppendCompactString(b, part)
	}
	return string(b)
}

// held reports whether any member owns the task in the given role. If process is given, only the members of that process count.
func (g *Group) held(role Role, t Task, process ...string) bool {
	return kind.HasPrefix(g.holders, holderKey(role, t, process...))
}

// offsets holds the changelog offsets of a member's local task state, and the changelog end offsets, as the member reports them.
type offsets struct{ at, end map[Task]int64 }
