package streams

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/metadatalog/image"
)

// The status codes that a member receives in addition to its tasks (StreamsGroupHeartbeatResponse.Status).
const (
	staleTopology                int8 = 0
	missingSourceTopics          int8 = 1
	incorrectlyPartitionedTopics int8 = 2
	missingInternalTopics        int8 = 3
	shutdownApplication          int8 = 4
	assignmentDelayed            int8 = 5
	missingClientTags            int8 = 6 // v1 and later only, because older clients fail on it
)

func (a *Response) addStatus(code int8, detail string) {
	a.Status = append(a.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: code, StatusDetail: detail})
}

// AddMissingTopicsDetail appends detail to the response's status about missing internal topics.
func (a *Response) AddMissingTopicsDetail(more string) {
	i := slices.IndexFunc(a.Status, func(s kmsg.StreamsGroupHeartbeatResponseStatus) bool { return s.StatusCode == missingInternalTopics })
	if i < 0 {
		a.addStatus(missingInternalTopics, more)
		return
	}
	a.Status[i].StatusDetail += "; " + more
}

// addStaleTopologyStatus adds a status if the member's topology is older than the group's.
func (b *heartbeatStep) addStaleTopologyStatus(a *Response) {
	if b.topology != nil && b.next.TopologyEpoch < b.topology.Epoch {
		a.addStatus(staleTopology, fmt.Sprintf("The member's topology epoch %d is behind the group's topology epoch %d.", b.next.TopologyEpoch,
			b.topology.Epoch))
	}
}

// fillResponse fills in the heartbeat response. It includes the member's tasks if the member is joining or the tasks have changed. It also includes them if
// the member reports different tasks, because a response may have been lost. fresh reports whether this heartbeat created the group.
func (b *heartbeatStep) fillResponse(a *Response, m *Member, fresh bool) {
	a.MemberID, a.MemberEpoch = m.ID, m.Epoch
	a.HeartbeatIntervalMillis = b.t.HeartbeatMs("streams.heartbeat.interval.ms", rules(b.t).Heartbeat, b.members.Len(), b.waitingMembers(m))
	a.TaskOffsetIntervalMillis = b.t.Int("streams.task.offset.interval.ms", rules(b.t).TaskOffsetMs)
	a.AcceptableRecoveryLag = b.recoveryLag()
	changed := !b.old.Assigned.equal(m.Assigned)
	owned := ownedBy(b.q)
	if b.q.MemberEpoch == kind.Joining || changed || owned != nil && !(owned.in(m.Assigned) && m.Assigned.in(*owned)) {
		a.ActiveTasks, a.StandbyTasks, a.WarmupTasks = taskIDs(m.Assigned[Active]), taskIDs(m.Assigned[Standby]), taskIDs(m.Assigned[Warmup])
	}
	b.addEndpoints(a, !kind.Same(b.old.Endpoint, m.Endpoint) || changed && m.Endpoint != nil, fresh)
	if why := b.layout.Problem; why != nil {
		a.Create = b.layout.Create
		a.addStatus(why.Code, why.Detail)
	}
	if b.shutdownRequester != "" {
		a.addStatus(shutdownApplication, fmt.Sprintf("Streams group member %s encountered a fatal error and requested a shutdown for the entire "+
			"application.", b.shutdownRequester))
	}
	b.addMissingTagsStatus(a, m)
}

func (b *heartbeatStep) recoveryLag() int64 {
	text, _ := b.t.Topics.Config(image.Resource{Type: image.ResourceGroup, Name: b.id}, "streams.acceptable.recovery.lag")
	if lag, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil {
		return lag
	}
	return rules(b.t).RecoveryLag
}

// addMissingTagsStatus adds a status that lists the required client tags that the member lacks.
func (b *heartbeatStep) addMissingTagsStatus(a *Response, m *Member) {
	var missing []string
	for _, key := range b.tags(b.t) {
		if !slices.ContainsFunc(m.Tags, func(tag Pair) bool { return tag.Key == key }) {
			missing = append(missing, key)
		}
	}
	if len(missing) > 0 && b.q.Version >= 1 {
		a.addStatus(missingClientTags, fmt.Sprintf("Missing required client tags for rack-aware standby assignment: [%s]. Configure them via "+
			"'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", ")))
	}
}

// addEndpoints adds the partitions of every endpoint, for interactive queries, if the member's copy is outdated. changed reports whether this heartbeat
// changed that information. A group's first heartbeat does not bump the endpoint epoch, because members also start at 0.
func (b *heartbeatStep) addEndpoints(a *Response, changed, fresh bool) {
	if changed && !fresh {
		b.endpointEpoch++
	}
	if a.EndpointInformationEpoch = b.endpointEpoch; b.endpointEpoch == b.q.EndpointInformationEpoch && !(changed && fresh) {
		return
	}
	a.PartitionsByUserEndpoint = []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, m := range b.members.Scan {
		if m.Endpoint == nil {
			continue
		}
		at := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpoint()
		at.UserEndpoint = kmsg.Endpoint{Host: m.Endpoint.Host, Port: m.Endpoint.Port}
		at.ActivePartitions = b.partitions(m.Assigned[Active])
		at.StandbyPartitions = []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{}
		for _, p := range b.partitions(slices.Concat(m.Assigned[Standby], m.Assigned[Warmup])) {
			at.StandbyPartitions = append(at.StandbyPartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition(p))
		}
		a.PartitionsByUserEndpoint = append(a.PartitionsByUserEndpoint, at)
	}
}

// partitions returns the input partitions of tasks.
func (b *heartbeatStep) partitions(tasks []Task) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition {
	list := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{}
	for _, s := range byID(b.topology) {
		for _, topic := range kind.SortedSet(inputs(s)) {
			p := kmsg.NewStreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition()
			p.Topic = topic
			for _, t := range tasks {
				if t.Subtopology == s.SubtopologyID && t.Partition < partitionsOf(b.t.Topics, topic) {
					p.Partitions = append(p.Partitions, t.Partition)
				}
			}
			if slices.Sort(p.Partitions); len(p.Partitions) > 0 {
				list = append(list, p)
			}
		}
	}
	return list
}
