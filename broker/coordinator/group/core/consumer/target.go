package consumer

import (
	"slices"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// Rules holds the coordinator's configs for consumer groups.
type Rules struct {
	// Assignors lists the assignors that members may request. The first is the default.
	Assignors           []string // group.consumer.assignors
	MaxSize             int      // group.consumer.max.size
	SessionTimeoutMs    int32    // group.consumer.session.timeout.ms
	Heartbeat           kind.HeartbeatInterval
	AssignmentMs        int32 // group.consumer.assignment.interval.ms
	ExpressionRefreshMs int64 // group.consumer.regex.refresh.interval.ms
	// Upgrade and Downgrade represent group.consumer.migration.policy. Upgrade converts a classic group to a consumer group when the first consumer
	// protocol member joins. Downgrade converts it back when the last such member leaves.
	Upgrade, Downgrade bool
	ClassicMaxSize     int // group.max.size
}

// Defaults holds Apache Kafka's default values.
var Defaults = Rules{
	Assignors: []string{"uniform", "range"}, MaxSize: 1<<31 - 1, SessionTimeoutMs: 45_000, Heartbeat: kind.DefaultHeartbeatInterval, AssignmentMs: 1_000,
	ExpressionRefreshMs: 600_000, Upgrade: true, Downgrade: true, ClassicMaxSize: 1<<31 - 1,
}

// Assignors returns the built-in assignors among the configured names, or all built-in assignors if the list has none.
func Assignors(list []string) []string {
	var names []string
	for _, name := range list {
		if assignor.Named[name] != nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return Defaults.Assignors
	}
	return names
}

func rules(t *kind.Turn) *Rules { return t.Rules.(*Rules) }

// assignmentMs returns the minimum interval between two target assignments of the group.
func assignmentMs(t *kind.Turn) int32 {
	return t.Int("consumer.assignment.interval.ms", rules(t).AssignmentMs)
}

// assign computes the target assignment for the group epoch, unless it already exists. If the previous assignment is too recent
// (group.consumer.assignment.interval.ms), a later heartbeat computes it instead.
func (g *Group) assign(t *kind.Turn) {
	if g.target.Epoch >= g.epoch {
		return
	}
	if g.target.ComputedMs != 0 && t.Age(g.target.ComputedMs) < int64(assignmentMs(t)) {
		return
	}
	t.AllowSplit()
	group := g.assignable(t.Topics)
	for i, topics := range assignor.Named[g.assignor(t)](group) {
		id := group.Members[i].ID
		if old, had := g.target.Of.Get(id); !had || !slices.EqualFunc(ordered(old), ordered(topics), assignor.Topic.Equal) {
			t.Write(kind.Key{Type: typeMemberTarget, Group: g.id, Part: id}, kind.TopicsValue(topics))
		}
	}
	t.Write(kind.Key{Type: typeTarget, Group: g.id}, kind.EpochValue(g.epoch, t.WallMs))
	t.Assigned = g.epoch
}

// assignable returns the group as input for an assignor.
func (g *Group) assignable(topics *kind.Topics) *assignor.Group {
	group := &assignor.Group{Homogeneous: g.homogeneous(), Members: make([]assignor.Member, 0, g.members.Len())}
	group.Count = func(id kafka.TopicID) int32 { return int32(topics.Topic(id).PartitionCount()) }
	var before *Member // most members have the same subscription as the previous member
	var topicIDs []kafka.TopicID
	for id, m := range g.members.Scan {
		if before == nil || !slices.Equal(before.Topics, m.Topics) || !kind.Same(before.Expression, m.Expression) {
			before, topicIDs = m, g.subscription(topics, m)
		}
		group.Members = append(group.Members, assignor.Member{ID: id, Instance: m.Instance, Topics: topicIDs, Target: g.target.Of.Find(id)})
	}
	group.SortLikeJava()
	return group
}

// subscription returns the existing topics that a member subscribes to. An unresolved expression matches no topics.
func (g *Group) subscription(topics *kind.Topics, m *Member) []kafka.TopicID {
	if e := g.resolved.Find(m.expression()); e != nil {
		return topics.IDs(kind.SortedSet(slices.Concat(m.Topics, e.Topics)))
	}
	return topics.IDs(m.Topics)
}

// assignor returns the assignor that most members request.
func (g *Group) assignor(t *kind.Turn) string { return g.preferred(rules(t).Assignors) }

func (g *Group) preferred(assignors []string) string {
	votes := map[string]int{}
	for _, m := range g.members.Scan {
		if m.Assignor != nil {
			votes[*m.Assignor]++
		}
	}
	best := ""
	for _, name := range assignor.Names([]string{"range", "uniform"}) {
		if votes[name] > votes[best] {
			best = name
		}
	}
	if best == "" {
		return assignors[0]
	}
	return best
}

// ordered returns topics sorted by ID with sorted partitions, which is the order that kvorum's assignors produce.
func ordered(topics []assignor.Topic) []assignor.Topic {
	byID := func(a, b assignor.Topic) int { return a.ID.Compare(b.ID) }
	if slices.IsSortedFunc(topics, byID) && !slices.ContainsFunc(topics, func(t assignor.Topic) bool { return !slices.IsSorted(t.Partitions) }) {
		return topics
	}
	topics = slices.Clone(topics)
	for i := range topics {
		topics[i].Partitions = slices.Sorted(slices.Values(topics[i].Partitions))
	}
	slices.SortFunc(topics, byID)
	return topics
}
