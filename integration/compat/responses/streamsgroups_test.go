//go:build processes

package responses

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	streamsHeartbeatRequest = kmsg.StreamsGroupHeartbeatRequest
	subtopology             = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
)

// streamsHeartbeat builds a StreamsGroupHeartbeat request and applies the given changes to it.
func streamsHeartbeat(group, member string, epoch int32, changes ...func(*streamsHeartbeatRequest)) func() kmsg.Request {
	return func() kmsg.Request {
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch = group, member, epoch
		if epoch == 0 {
			req.RebalanceTimeoutMillis, req.ProcessID = 60_000, text("process of "+member)
			req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []subtopology{{SubtopologyID: "0", SourceTopics: []string{"a"}}}}
		}
		for _, change := range changes {
			change(req)
		}
		return req
	}
}

// subtopologies replaces the subtopologies in a heartbeat.
func subtopologies(list ...subtopology) func(*streamsHeartbeatRequest) {
	return func(r *streamsHeartbeatRequest) { r.Topology.Subtopologies = list }
}

// activeTasks sets the active tasks that a member reports.
func activeTasks(partitions ...int32) func(*streamsHeartbeatRequest) {
	return func(r *streamsHeartbeatRequest) {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		if len(partitions) > 0 {
			r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: partitions}}
		}
	}
}

// streamsErrors sends invalid heartbeats.
func (a *recorder) streamsErrors() {
	info := func(name string, partitions int32) kmsg.TopicInfo {
		return kmsg.TopicInfo{Topic: name, NumPartitions: partitions}
	}
	none := func(*streamsHeartbeatRequest) {}
	for _, c := range []struct {
		what   string
		group  string
		member string
		epoch  int32
		change func(*streamsHeartbeatRequest)
	}{
		{"without a group", "", "w", 0, none},
		{"without a member", "f", "", 0, none},
		{"of an empty rack", "f", "w", 0, func(r *streamsHeartbeatRequest) { r.RackID = text("") }},
		{"of an unknown member", "f", "w", 1, none},
		{"of an unknown member that leaves", "f", "w", -1, none},
		{"that leaves without an instance", "f", "w", -2, none},
		{"of an epoch that cannot be", "f", "w", -3, none},
		{"of an instance", "f", "w", 0, func(r *streamsHeartbeatRequest) { r.InstanceID = text("i") }},
		{"without a timeout", "f", "w", 0, func(r *streamsHeartbeatRequest) { r.RebalanceTimeoutMillis = -1 }},
		{"without a topology", "f", "w", 0, func(r *streamsHeartbeatRequest) { r.Topology = nil }},
		{"with a topology too late", "f", "w", 1, func(r *streamsHeartbeatRequest) { r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{} }},
		{"that joins with tasks", "f", "w", 0, activeTasks(0)},
		{"with some kinds of tasks", "f", "w", 1, func(r *streamsHeartbeatRequest) { r.ActiveTasks = []kmsg.TaskIDs{} }},
		{"with an expression", "f", "w", 0, subtopologies(subtopology{SubtopologyID: "0", SourceTopicRegex: []string{"a.*"}})},
		{"with topics that are no names", "f", "w", 0, subtopologies(subtopology{SubtopologyID: "0", SourceTopics: []string{"a"},
			StateChangelogTopics: []kmsg.TopicInfo{info("no/name", 0)}})},
		{"with a log of a fixed size", "f", "w", 0, subtopologies(subtopology{SubtopologyID: "0", SourceTopics: []string{"a"},
			StateChangelogTopics: []kmsg.TopicInfo{info("log", 3)}})},
		{"with a wrong group of topics", "g", "w", 0, subtopologies(subtopology{SubtopologyID: "0", SourceTopics: []string{"a"},
			CopartitionGroups: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{{SourceTopics: []int16{5}}}})},
	} {
		a.step("StreamsGroupHeartbeat "+c.what, only(0), streamsHeartbeat(c.group, c.member, c.epoch, c.change))
	}
}

// streamsGroup makes members join a streams group, rebalance, and leave.
func (a *recorder) streamsGroup() {
	missing := subtopologies(subtopology{SubtopologyID: "0", SourceTopics: []string{"none"}})
	a.step("StreamsGroupHeartbeat of topics that are missing", only(0), streamsHeartbeat("missing", "w1", 0, missing))
	a.step("StreamsGroupHeartbeat, w1 joins", only(0), streamsHeartbeat("s", "w1", 0, func(r *streamsHeartbeatRequest) {
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: 7}
		r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "z"}}
	}))
	a.step("StreamsGroupHeartbeat, w1 has everything", only(0), streamsHeartbeat("s", "w1", 2, activeTasks(0, 1)))
	a.step("StreamsGroupHeartbeat, w1 is alive", only(0), streamsHeartbeat("s", "w1", 2))
	a.step("StreamsGroupHeartbeat, w2 joins", only(0), streamsHeartbeat("s", "w2", 0))
	a.step("StreamsGroupHeartbeat, w1 is to give", only(0), streamsHeartbeat("s", "w1", 2))
	a.describeStreams("StreamsGroupDescribe while w1 gives")
	a.offsetsOf("s", "w1", 2)
	a.step("StreamsGroupHeartbeat, w1 has given", only(0), streamsHeartbeat("s", "w1", 2, activeTasks(0)))
	a.step("StreamsGroupHeartbeat, w2 gets", only(0), streamsHeartbeat("s", "w2", 3))
	a.step("StreamsGroupHeartbeat of an epoch of the future", only(0), streamsHeartbeat("s", "w2", 7))
	a.step("StreamsGroupHeartbeat of an epoch of the past", only(0), streamsHeartbeat("s", "w1", 1))
	a.step("StreamsGroupHeartbeat with another topology", only(0),
		streamsHeartbeat("s", "w3", 0, subtopologies(subtopology{SubtopologyID: "0", SourceTopics: []string{"b"}})))
	a.step("StreamsGroupHeartbeat with a topology of the future", only(0),
		streamsHeartbeat("s", "w3", 0, func(r *streamsHeartbeatRequest) { r.Topology.Epoch = 5 }))
	a.step("StreamsGroupHeartbeat of a fourth", only(0), streamsHeartbeat("s", "w4", 0))
	a.step("StreamsGroupHeartbeat that wants the end", only(0), streamsHeartbeat("s", "w1", 3, func(r *streamsHeartbeatRequest) { r.ShutdownApplication = true }))
	a.step("StreamsGroupHeartbeat, w2 hears of it", only(0), streamsHeartbeat("s", "w2", 3))
	a.describeStreams("StreamsGroupDescribe of three")
	a.step("DescribeGroups of a Streams group", only(5, 6), func() kmsg.Request { return &kmsg.DescribeGroupsRequest{Groups: []string{"s"}} })
	a.step("ListGroups of Streams", only(5), listed("streams"))
	a.step("StreamsGroupHeartbeat, w1 leaves", only(0), streamsHeartbeat("s", "w1", -1))
	a.describeStreams("StreamsGroupDescribe without w1")
}

// streamsV1 covers what Kafka 4.4 added: the recovery lag, required client tags, and topology descriptions on a broker without a plugin.
func (a *recorder) streamsV1() {
	a.step("StreamsGroupHeartbeat with the default recovery lag", only(1), streamsHeartbeat("v1", "w", 0))
	a.setConfigs(kmsg.ConfigResourceTypeGroupConfig, "tagged", "streams.rack.aware.assignment.tags", "zone", "streams.acceptable.recovery.lag", "7")
	a.step("StreamsGroupHeartbeat that joins without a required tag", only(1), streamsHeartbeat("tagged", "w", 0))
	a.step("StreamsGroupHeartbeat without a required tag", only(0, 1), streamsHeartbeat("tagged", "w", 2, activeTasks(0, 1)))
	a.step("StreamsGroupHeartbeat with a fenced epoch", only(1), streamsHeartbeat("v1", "w", 9))
	for _, group := range []string{"v1", "unknown", ""} {
		a.step("StreamsGroupTopologyDescriptionUpdate of group "+strconv.Quote(group), only(0), func() kmsg.Request {
			return &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: group, MemberID: "w"}
		})
	}
	a.step("StreamsGroupDescribe with the topology description", only(1), func() kmsg.Request {
		return &kmsg.StreamsGroupDescribeRequest{Groups: []string{"v1", "missing", "unknown", ""}, IncludeTopologyDescription: true}
	})
	a.step("StreamsGroupHeartbeat that leaves", only(1), streamsHeartbeat("v1", "w", -1))
}

func (a *recorder) describeStreams(what string) {
	a.step(what, only(0, 1), func() kmsg.Request {
		return &kmsg.StreamsGroupDescribeRequest{Groups: []string{"s", "missing", "nobody", ""}, IncludeAuthorizedOperations: true}
	})
}
