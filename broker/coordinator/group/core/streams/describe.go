package streams

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The states of a streams group (StreamsGroupState).
const (
	Empty       = "Empty"
	NotReady    = "NotReady"    // required topics are missing
	Assigning   = "Assigning"   // no target assignment for the group epoch yet
	Reconciling = "Reconciling" // members are converging on the target assignment
	Settled     = "Stable"
)

// Phases lists all states.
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
	for _, m := range g.members.Scan {
		if !m.reconciled(g.target.Epoch) {
			return Reconciling
		}
	}
	return Settled
}

// Members implements kind.Group.
func (g *Group) Members() int { return g.members.Len() }

// Subscribed implements kind.Group.
func (g *Group) Subscribed(topic string) bool {
	_, isInput := g.subtopologyOf[topic]
	return isInput && g.members.Len() > 0
}

// UnsubscribedSince implements kind.Group.
func (g *Group) UnsubscribedSince(topic string) (sinceMs int64, unread bool) {
	if g.members.Len() == 0 {
		return g.target.ComputedMs, true
	}
	return 0, !g.Subscribed(topic)
}

// Values of TopologyDescriptionStatus.
const (
	notRequested int8 = 0
	notStored    int8 = 1
)

// Describe returns the group's StreamsGroupDescribe response. If description is set, the client has also requested the topology description.
func (g *Group) Describe(description bool) kmsg.StreamsGroupDescribeResponseGroup {
	a, assignor := kmsg.NewStreamsGroupDescribeResponseGroup(), "sticky"
	a.Group, a.State, a.Epoch, a.AssignmentEpoch, a.AssignorName = g.id, g.Phase(), g.epoch, g.target.Epoch, &assignor
	a.Topology, a.TopologyDescriptionStatus = g.describedTopology(), notRequested
	if description {
		a.TopologyDescriptionStatus = notStored
	}
	a.Members = make([]kmsg.StreamsGroupDescribeResponseGroupMember, 0, g.members.Len())
	for _, m := range g.members.Scan {
		a.Members = append(a.Members, g.describedMember(m))
	}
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
	o := g.offsets.Find(m.ID)
	r.TaskOffsets, r.TaskEndOffsets = describedOffsets(o.at), describedOffsets(o.end)
	r.Assignment, r.TargetAssignment = describedRoles(m.Assigned), describedRoles(g.target.Of.Find(m.ID))
	return r
}

func describedOffsets(of map[Task]int64) []kmsg.TaskOffset {
	list := []kmsg.TaskOffset{}
	for _, t := range slices.SortedFunc(maps.Keys(of), compare) {
		list = append(list, kmsg.TaskOffset{SubtopologyID: t.Subtopology, Partition: t.Partition, Offset: of[t]})
	}
	return list
}

func describedRoles(tasks Roles) kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{
		ActiveTasks: taskIDs(tasks[Active]), StandbyTasks: taskIDs(tasks[Standby]), WarmupTasks: taskIDs(tasks[Warmup]),
	}
}

// describedTopology returns the topology for a describe response. Once all topics exist, it reports the actual partition counts of internal topics.
// Until then it reports the counts that the application requested.
func (g *Group) describedTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	if g.topology == nil {
		return nil
	}
	partitions := map[string]int32{}
	if g.layout != nil && g.layout.Problem == nil {
		partitions = g.layout.partitions
	}
	internalTopics := func(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
		topics = slices.Concat([]kmsg.TopicInfo{}, topics)
		slices.SortFunc(topics, func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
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
			StateChangelogTopics: internalTopics(s.StateChangelogTopics), RepartitionSourceTopics: internalTopics(s.RepartitionSourceTopics),
		})
	}
	return t
}
