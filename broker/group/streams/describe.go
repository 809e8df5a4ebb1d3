package streams

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/kind"
	"kvorum/internal/sorting"
)

// The phases of a group (StreamsGroupState).
const (
	Empty       = "Empty"
	NotReady    = "NotReady"    // topics that it needs are missing
	Assigning   = "Assigning"   // there is no target for its epoch yet
	Reconciling = "Reconciling" // members are on their way to the target
	Settled     = "Stable"
)

// Phases are all of them.
var Phases = []string{Empty, NotReady, Assigning, Reconciling, Settled}

// Phase implements kind.Group.
func (g *Group) Phase() string {
	switch {
	case g.members.Len() == 0:
		return Empty
	case g.topology == nil || g.topology.Epoch != g.validated:
		return NotReady
	case g.epoch > g.target.Epoch:
		return Assigning
	}
	phase := Settled
	g.members.Scan(func(_ string, m *Member) bool {
		if !m.reconciled(g.target.Epoch) {
			phase = Reconciling
		}
		return phase == Settled
	})
	return phase
}

// Members implements kind.Group.
func (g *Group) Members() int { return g.members.Len() }

// Subscribed implements kind.Group.
func (g *Group) Subscribed(topic string) bool {
	_, reads := g.readers[topic]
	return reads && g.members.Len() > 0
}

// Unread implements kind.Group.
func (g *Group) Unread(topic string) (sinceMs int64, unread bool) {
	if g.members.Len() == 0 {
		return g.target.MadeMs, true
	}
	return 0, !g.Subscribed(topic)
}

// What is known of the description of a topology.
const (
	notRequested int8 = 0
	notStored    int8 = 1
)

// Describe is the group for StreamsGroupDescribe. description says that the client wants to have
// that of the topology, too.
func (g *Group) Describe(description bool) kmsg.StreamsGroupDescribeResponseGroup {
	a, assignor := kmsg.NewStreamsGroupDescribeResponseGroup(), "sticky"
	a.Group, a.State, a.Epoch, a.AssignmentEpoch, a.AssignorName = g.id, g.Phase(), g.epoch, g.target.Epoch, &assignor
	a.Topology, a.TopologyDescriptionStatus = g.describedTopology(), notRequested
	if description {
		a.TopologyDescriptionStatus = notStored
	}
	a.Members = make([]kmsg.StreamsGroupDescribeResponseGroupMember, 0, g.members.Len())
	kind.Each(g.members, func(m *Member) { a.Members = append(a.Members, g.describedMember(m)) })
	return a
}

func (g *Group) describedMember(m *Member) kmsg.StreamsGroupDescribeResponseGroupMember {
	r := kmsg.NewStreamsGroupDescribeResponseGroupMember()
	r.MemberID, r.MemberEpoch, r.InstanceID, r.RackID = m.ID, m.Epoch, m.Instance, m.Rack
	r.ClientID, r.ClientHost, r.TopologyEpoch, r.ProcessID = m.ClientID, m.ClientHost, m.TopologyEpoch, m.Process
	if m.Endpoint != nil {
		r.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.Endpoint.Host, Port: m.Endpoint.Port}
	}
	r.ClientTags = []kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{}
	for _, tag := range m.Tags {
		r.ClientTags = append(r.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.Key, Value: tag.Value})
	}
	o, _ := g.offsets.Get(m.ID)
	if o == nil {
		o = &offsets{}
	}
	r.TaskOffsets, r.TaskEndOffsets = describedOffsets(o.at), describedOffsets(o.end)
	target, _ := g.target.Of.Get(m.ID)
	r.Assignment, r.TargetAssignment = describedRoles(m.Assigned), describedRoles(target)
	return r
}

func describedOffsets(of map[Task]int64) []kmsg.TaskOffset {
	list := []kmsg.TaskOffset{}
	for _, t := range sorting.Collect(maps.Keys(of), compare) {
		list = append(list, kmsg.TaskOffset{SubtopologyID: t.Subtopology, Partition: t.Partition, Offset: of[t]})
	}
	return list
}

func describedRoles(tasks Roles) kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{
		ActiveTasks: taskIDs(tasks[Active]), StandbyTasks: taskIDs(tasks[Standby]), WarmupTasks: taskIDs(tasks[Warmup]),
	}
}

// describedTopology has the partitions that the application's own topics have, once all are
// there, else those that the application has asked for.
func (g *Group) describedTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	if g.topology == nil {
		return nil
	}
	partitions := map[string]int32{}
	if g.layout != nil && g.layout.Problem == nil {
		partitions = g.layout.partitions
	}
	own := func(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
		topics = slices.Concat([]kmsg.TopicInfo{}, topics)
		sorting.By(topics, func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
		for i := range topics {
			topics[i].NumPartitions = cmp.Or(partitions[topics[i].Topic], topics[i].NumPartitions)
		}
		return topics
	}
	sorted := func(topics []string) []string {
		topics = slices.Concat([]string{}, topics)
		slices.Sort(topics)
		return topics
	}
	t := &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: g.topology.Epoch}
	t.Subtopologies = []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}
	for _, s := range byID(g.topology) {
		t.Subtopologies = append(t.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: sorted(s.SourceTopics), RepartitionSinkTopics: sorted(s.RepartitionSinkTopics),
			StateChangelogTopics: own(s.StateChangelogTopics), RepartitionSourceTopics: own(s.RepartitionSourceTopics),
		})
	}
	return t
}
