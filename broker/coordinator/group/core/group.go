package core

import (
	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
)

// Phase is the state of a classic group (ClassicGroupState).
type Phase int8

// The states of a classic group:
//
//	Empty → PreparingRebalance → CompletingRebalance → Stable
//	          ↑      ↓ all left      |                   |
//	          |    Empty             |                   |
//	          +----------------------+-------------------+
//
// A group that does not exist is described as Dead.
const (
	Empty Phase = iota
	PreparingRebalance
	CompletingRebalance
	Stable
	Dead
)

var phaseNames = [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}

// String returns Apache Kafka's name for the state.
func (p Phase) String() string { return phaseNames[p] }

// group is a classic group. A step copies the group before modifying it (step.edit), so the version that a cloned State holds never changes.
type group struct {
	id       string
	phase    Phase
	previous Phase // previous state; Empty during PreparingRebalance means the first rebalance
	sinceMs  int64 // when the current state began; -1 if loaded from an old record without that time

	protocolType string  // "" for a group that only stores offsets
	protocol     *string // selected protocol; nil before the first generation and in state Empty
	generation   int32
	leader       string // member ID, or ""

	// leaderless is set if the group was loaded without a leader, which means that a rebalance was pending.
	leaderless bool

	members        kind.Tree[*member]
	static         kind.Tree[string]   // instance ID → member ID
	pendingMembers kind.Tree[struct{}] // pending member IDs (KIP-394) that have not joined yet
	pendingSync    kind.Tree[struct{}] // members that have not sent SyncGroup in this generation
	waiting        int                 // number of members with a pending JoinGroup
	bytes          int                 // total size of the members' metadata

	known kind.Tree[int] // protocol name → number of members that support it

	// topics holds the topics that the members subscribe to. It is valid only if topicsKnown is set, which requires the consumer protocol type and
	// subscriptions that can all be parsed.
	topics      kind.Tree[struct{}]
	topicsKnown bool

	// The initial rebalance delay is extended in steps while new members keep joining.
	newMemberAdded          bool
	delayMs, delayRemaining int32
}

// protocol is one of the assignment protocols that a member offers.
type protocol struct {
	name     string
	metadata []byte
}

// member is a member of a classic group. It is immutable once it is in a group, and group.put replaces it with an updated copy.
type member struct {
	id, clientID, clientHost             string
	instance                             *string
	rebalanceTimeoutMs, sessionTimeoutMs int32
	protocols                            []protocol // in order of preference
	assignment                           []byte
	join, sync                           logcore.Token // pending JoinGroup and SyncGroup requests; 0 if none
	// fresh marks a member that is waiting for its first rebalance. Such a member cannot send heartbeats yet, so its session can expire even while it
	// waits.
	fresh bool
}

func newGroup(id string, nowMs int64) *group {
	return &group{
		id: id, phase: Empty, previous: Dead, sinceMs: nowMs,
		members: kind.NewTree[*member](), static: kind.NewTree[string](), pendingMembers: kind.NewTree[struct{}](), pendingSync: kind.NewTree[struct{}](),
		known: kind.NewTree[int](), topics: kind.NewTree[struct{}](),
	}
}

// copied returns a copy of the group that a step may modify.
func (g *group) copied() *group {
	c := *g
	c.members, c.static = g.members.Copied(), g.static.Copied()
	c.pendingMembers, c.pendingSync = g.pendingMembers.Copied(), g.pendingSync.Copied()
	c.topics, c.known = g.topics.Copied(), g.known.Copied()
	return &c
}

// all returns the members, sorted by member ID.
func (g *group) all() []*member { return g.members.Values() }

func (g *group) member(id string) *member { return g.members.Find(id) }

// hasInstance reports whether a static member has the instance ID.
func (g *group) hasInstance(instance *string) bool { return instance != nil && g.static.Has(*instance) }

// add adds a new member. The first member becomes the group leader.
func (g *group) add(m *member) {
	if m.instance != nil {
		g.static.Set(*m.instance, m.id)
	}
	if g.leader == "" {
		g.leader = m.id
	}
	g.put(m)
	g.pendingMembers.Delete(m.id)
}

// put adds m or replaces the member that has the same ID.
func (g *group) put(m *member) {
	if old, had := g.members.Set(m.id, m); had {
		g.count(old, -1)
	}
	g.count(m, 1)
}

// count adds a member to the group's counters (by = 1) or removes it (by = -1).
func (g *group) count(m *member, by int) {
	g.bytes += by * size(m.protocols)
	g.countProtocols(m.protocols, by)
	if m.join != 0 {
		g.waiting += by
	}
}

// size returns the total size of protocols in bytes.
func size(protocols []protocol) int {
	n := 0
	for _, p := range protocols {
		n += len(p.name) + len(p.metadata)
	}
	return n
}

// change replaces a member with a copy modified by f, and returns the copy.
func (g *group) change(m *member, f func(*member)) *member {
	c := *m
	f(&c)
	g.put(&c)
	return &c
}

// remove removes a member or a pending member ID. It does not respond to the member's pending requests. The caller must do that first, or they are
// dropped.
func (g *group) remove(id string) {
	if m, ok := g.members.Delete(id); ok {
		g.count(m, -1)
		if m.instance != nil {
			g.static.Delete(*m.instance)
		}
	}
	if g.leader == id {
		g.leader, _, _ = g.members.GetAt(0)
	}
	g.pendingMembers.Delete(id)
	g.pendingSync.Delete(id)
}

// allJoined reports whether all members and pending members have joined.
func (g *group) allJoined() bool { return g.waiting == g.members.Len() && g.pendingMembers.Len() == 0 }

// rebalanceTimeoutMs returns the longest rebalance timeout of any member.
func (g *group) rebalanceTimeoutMs() int32 {
	var longest int32
	for _, m := range g.members.Scan {
		longest = max(longest, m.rebalanceTimeoutMs)
	}
	return longest
}

// enter transitions the group to state p.
func (g *group) enter(p Phase, nowMs int64) {
	g.previous, g.phase, g.sinceMs = g.phase, p, nowMs
}

// elect ensures that the group leader is a member that has rejoined. It reports whether such a member exists
// (ClassicGroup.maybeElectNewJoinedLeader).
func (g *group) elect() bool {
	if g.leader == "" {
		return false
	}
	if m := g.member(g.leader); m != nil && m.join != 0 {
		return true
	}
	for id, m := range g.members.Scan {
		if m.join != 0 {
			g.leader = id
			return true
		}
	}
	return false
}

// nextGeneration ends the join phase and starts a new generation (ClassicGroup.initNextGeneration).
func (g *group) nextGeneration(nowMs int64) {
	g.generation++
	if g.members.Len() > 0 {
		g.protocol = g.selectProtocol()
		g.enter(CompletingRebalance, nowMs)
	} else {
		g.protocol = nil
		g.enter(Empty, nowMs)
	}
	g.computeSubscribedTopics()
	g.pendingSync.Clear()
}

// isAwaitingResponse reports whether a member is exempt from heartbeats because it is waiting for a response from the coordinator.
func (m *member) isAwaitingResponse() bool { return !m.fresh && (m.join != 0 || m.sync != 0) }
