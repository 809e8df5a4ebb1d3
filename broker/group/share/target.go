package share

import (
	"slices"

	"kvorum/broker/group/assignor"
	"kvorum/broker/group/kind"
	"kvorum/internal/kafka"
)

// Rules are the settings of the coordinator for share groups.
type Rules struct {
	MaxSize          int   // group.share.max.size
	SessionTimeoutMs int32 // group.share.session.timeout.ms
	Heartbeat        kind.Pace
	AssignmentMs     int32 // group.share.assignment.interval.ms
	RestoreWindowMs  int64 // kvorum.topic.restore.window.ms
}

// Defaults are Kafka's.
var Defaults = Rules{MaxSize: 200, SessionTimeoutMs: 45_000, Heartbeat: kind.Paces, AssignmentMs: 1_000}

func rules(t *kind.Turn) *Rules { return t.Rules.(*Rules) }

// assign makes the target assignment for the group's epoch, unless it is there or the last one is
// too new: then a later heartbeat does it. One that gives nobody anything does not count: it is
// made while the share coordinator does not know the partitions yet.
func (g *Group) assign(t *kind.Turn) {
	interval := int64(t.Int("share.assignment.interval.ms", rules(t).AssignmentMs))
	if g.target.Epoch >= g.epoch || g.target.MadeMs != 0 && t.Age(g.target.MadeMs) < interval {
		return
	}
	group, madeMs := g.assignable(t.Topics), int64(0)
	for i, topics := range assignor.Simple(group, g.made) {
		id := group.Members[i].ID
		if old, had := g.target.Of.Get(id); !had || !sameTopics(ordered(old), topics) {
			t.Write(kind.Key{Type: typeMemberTarget, Group: g.id, Part: id}, kind.TopicsValue(topics))
		}
		if len(topics) > 0 {
			madeMs = t.WallMs
		}
	}
	t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(g.epoch, madeMs))
	t.Assigned = g.epoch
	t.Targets(g.members.Len())
}

// assignable is the group as an assignor sees it.
func (g *Group) assignable(topics *kind.Topics) *assignor.Group {
	n := g.members.Len()
	group := &assignor.Group{Alike: true, Members: make([]assignor.Member, 0, n)}
	g.topics.Scan(func(_ string, readers int) bool {
		group.Alike = readers == n
		return group.Alike
	})
	kind.Each(g.members, func(m *Member) {
		target, _ := g.target.Of.Get(m.ID)
		group.Members = append(group.Members, assignor.Member{ID: m.ID, Topics: subscription(topics, m), Target: slices.Clone(target)})
	})
	group.AsJava()
	return group
}

// subscription are the topics that a member subscribes to and that exist.
func subscription(topics *kind.Topics, m *Member) []kafka.TopicID {
	ids := make([]kafka.TopicID, 0, len(m.Topics))
	for _, name := range assignor.Names(m.Topics) {
		if topic := topics.Named(name); topic != nil {
			ids = append(ids, topic.ID)
		}
	}
	return ids
}

// made are the partitions of a topic that can be read: the share coordinator knows them.
func (g *Group) made(id kafka.TopicID) []int32 {
	if g.progress == nil {
		return nil
	}
	return g.progress.made.of(id)
}

// lacks reports whether something can be read that nobody is assigned
// (GroupMetadataManager.initializedAssignmentPending). Topics may be gone without that the group has
// heard of it.
func (g *Group) lacks(topics *kind.Topics) bool {
	if g.given || g.progress == nil || g.members.Len() == 0 {
		return false
	}
	var assigned Parts
	g.target.Of.Scan(func(_ string, topics []assignor.Topic) bool {
		for _, t := range topics {
			assigned = append(assigned, Part{ID: t.ID, Partitions: t.Partitions})
		}
		return true
	})
	assigned = Parts{}.with(assigned...)
	for _, t := range g.progress.made {
		// The name on record is outdated if the topic was restored under another name.
		if is := topics.Topic(t.ID); is != nil && g.reads(is.Name) && !slices.Equal(t.Partitions, assigned.of(t.ID)) {
			return true
		}
	}
	g.given = true
	return false
}

// waits is how many members wait for the next target, or for partitions that cannot be read yet;
// 0: there is nothing to wait for.
func (g *Group) waits() int {
	if g.target.Epoch < g.epoch || g.Introduces() {
		return g.members.Len()
	}
	return 0
}

// reconcile gives a member its target, if it has another one or anew says that it may have
// subscribed to something else (ShareGroupAssignmentBuilder).
func (g *Group) reconcile(t *kind.Turn, m *Member, anew bool) *Member {
	if m.State == stable && m.Epoch == g.target.Epoch && !anew {
		return m
	}
	next := *m
	next.State, next.Assigned = stable, nil
	target, _ := g.target.Of.Get(m.ID)
	for _, topic := range ordered(target) {
		if is := t.Topics.Topic(topic.ID); is != nil && slices.Contains(m.Topics, is.Name) {
			next.Assigned = append(next.Assigned, topic)
		}
	}
	if next.Epoch != g.target.Epoch {
		next.Previous, next.Epoch = m.Epoch, g.target.Epoch
	}
	if next.Epoch == m.Epoch && next.State == m.State && sameTopics(next.Assigned, m.Assigned) {
		return m
	}
	t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: m.ID}, next.current())
	return g.member(m.ID)
}
