package share

import (
	"slices"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
)

// Rules holds the coordinator's configs for share groups.
type Rules struct {
	MaxSize          int   // group.share.max.size
	SessionTimeoutMs int32 // group.share.session.timeout.ms
	Heartbeat        kind.HeartbeatInterval
	AssignmentMs     int32 // group.share.assignment.interval.ms
	RestoreWindowMs  int64 // kvorum.topic.restore.window.ms
}

// Defaults holds Apache Kafka's default values.
var Defaults = Rules{MaxSize: 200, SessionTimeoutMs: 45_000, Heartbeat: kind.DefaultHeartbeatInterval, AssignmentMs: 1_000}

func rules(t *kind.Turn) *Rules { return t.Rules.(*Rules) }

// assign computes the target assignment for the group epoch, unless it already exists. If the previous assignment is too recent, a later heartbeat
// computes it instead. An empty assignment does not start the interval, because it is computed while the partitions are still initializing.
func (g *Group) assign(t *kind.Turn) {
	interval := int64(t.Int("share.assignment.interval.ms", rules(t).AssignmentMs))
	if g.target.Epoch >= g.epoch || g.target.ComputedMs != 0 && t.Age(g.target.ComputedMs) < interval {
		return
	}
	t.AllowSplit()
	group, madeMs := g.assignable(t.Topics), int64(0)
	for i, topics := range assignor.Simple(group, g.InitializedPartitions().of) {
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
}

// assignable returns the group as input for an assignor.
func (g *Group) assignable(topics *kind.Topics) *assignor.Group {
	n := g.members.Len()
	group := &assignor.Group{Homogeneous: true, Members: make([]assignor.Member, 0, n)}
	for _, subscribers := range g.topics.Scan {
		group.Homogeneous = group.Homogeneous && subscribers == n
	}
	for _, m := range g.members.Scan {
		group.Members = append(group.Members, assignor.Member{ID: m.ID, Topics: topics.IDs(m.Topics), Target: slices.Clone(g.target.Of.Find(m.ID))})
	}
	group.SortLikeJava()
	return group
}

// hasUnassigned reports whether a subscribed, initialized partition is missing from the target assignment
// (GroupMetadataManager.initializedAssignmentPending). It ignores deleted topics, because the group may have missed their deletion.
func (g *Group) hasUnassigned(topics *kind.Topics) bool {
	if g.allAssigned || g.progress == nil || g.members.Len() == 0 {
		return false
	}
	var assigned Parts
	for _, topics := range g.target.Of.Scan {
		for _, t := range topics {
			assigned = append(assigned, Part{ID: t.ID, Partitions: t.Partitions})
		}
	}
	assigned = Parts{}.with(assigned...)
	for _, t := range g.progress.initialized {
		// The recorded name is outdated if the topic was restored under another name.
		if meta := topics.Topic(t.ID); meta != nil && g.topics.Has(meta.Name) && !slices.Equal(t.Partitions, assigned.of(t.ID)) {
			return true
		}
	}
	g.allAssigned = true
	return false
}

// waitingMembers returns the number of members that are waiting for the next target assignment or for partitions to be initialized. It returns 0 if nothing is
// pending.
func (g *Group) waitingMembers() int {
	if g.target.Epoch < g.epoch || g.IsInitializing() {
		return g.members.Len()
	}
	return 0
}

// reconcile gives a member its target assignment if the member is behind, or if force is set because its subscription may have changed
// (ShareGroupAssignmentBuilder).
func (g *Group) reconcile(t *kind.Turn, m *Member, force bool) *Member {
	if m.State == stable && m.Epoch == g.target.Epoch && !force {
		return m
	}
	next := *m
	next.State, next.Assigned = stable, nil
	for _, topic := range ordered(g.target.Of.Find(m.ID)) {
		if meta := t.Topics.Topic(topic.ID); meta != nil && slices.Contains(m.Topics, meta.Name) {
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
