//go:build processes

package responses

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// TestGroupResponsesMatchApacheKafka sends valid and invalid requests from members of consumer groups and streams groups, and admin requests about
// those groups.
func TestGroupResponsesMatchApacheKafka(t *testing.T) {
	scenario{
		properties: map[string]string{
			"offsets.topic.num.partitions": "1", "group.consumer.max.size": "3", "group.streams.max.size": "3",
			// Compute assignments immediately, so that they are in the heartbeat response.
			"group.consumer.assignment.interval.ms": "0", "group.consumer.assignor.offload.enable": "false",
			"group.streams.assignment.interval.ms": "0", "group.streams.assignor.offload.enable": "false",
			"group.streams.initial.rebalance.delay.ms": "0",
			// kvorum's default heartbeat intervals are shorter than Apache Kafka's (docs/internals/design/0015-heartbeat-intervals.md).
			"group.consumer.heartbeat.interval.ms": "5000", "group.streams.heartbeat.interval.ms": "5000",
		},
		directories: 1, run: (*recorder).newGroups, version: peer.V44, golden: "testdata/apache-4.4.0-groups.txt", attempts: 12, differences: map[string]string{
			"StreamsGroupHeartbeat with a wrong group of topics": "Apache Kafka's coordinator fails on this request and gives no details",
		},
	}.compare(t)
}

func (a *recorder) newGroups() {
	a.createTopics("a", "b")
	find := func() kmsg.Request {
		return &kmsg.FindCoordinatorRequest{CoordinatorKey: "c", CoordinatorKeys: []string{"c"}}
	}
	a.until("the coordinator", 3, find, func(r kmsg.Response) bool { return r.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 })
	a.until("the coordinator to load its groups", 5, listed(), func(r kmsg.Response) bool { return r.(*kmsg.ListGroupsResponse).ErrorCode == 0 })
	a.consumerErrors()
	a.consumerGroup()
	a.streamsErrors()
	a.streamsGroup()
	a.wrongGroupTypes()
	a.streamsV1()
}

// createTopics creates topics with two partitions each, and waits until they are in the broker's metadata.
func (a *recorder) createTopics(names ...string) {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000}
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, 2, 1
		req.Topics = append(req.Topics, t)
	}
	a.request(7, func() kmsg.Request { return req })
	a.until("the topics", 12, metadataOf(names...), func(r kmsg.Response) bool {
		a.topicIDs = map[string][16]byte{}
		for _, t := range r.(*kmsg.MetadataResponse).Topics {
			a.topicIDs[*t.Topic] = t.TopicID
		}
		return !slices.ContainsFunc(names, func(name string) bool { return a.topicIDs[name] == [16]byte{} })
	})
	for _, name := range names {
		id := a.topicIDs[name]
		a.hide = append(a.hide, kafka.UUID(id).String(), "<id of "+name+">")
	}
}

func listed(types ...string) func() kmsg.Request {
	return func() kmsg.Request { return &kmsg.ListGroupsRequest{TypesFilter: types} }
}

// consumerHeartbeat builds a ConsumerGroupHeartbeat request and applies the given changes to it.
func consumerHeartbeat(group, member string, epoch int32, changes ...func(*kmsg.ConsumerGroupHeartbeatRequest)) func() kmsg.Request {
	return func() kmsg.Request {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch = group, member, epoch
		if epoch == 0 {
			req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 60_000, []string{"a", "b"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		}
		for _, change := range changes {
			change(req)
		}
		return req
	}
}

type consumerHeartbeatRequest = kmsg.ConsumerGroupHeartbeatRequest

func text(s string) *string { return &s }

// owning sets the partitions that the member reports as owned.
func (a *recorder) owning(topics map[string][]int32) func(*consumerHeartbeatRequest) {
	return func(r *consumerHeartbeatRequest) {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for name, partitions := range topics {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: a.topicIDs[name], Partitions: partitions})
		}
	}
}

// keeping makes the member report the assignment in the given response as owned.
func keeping(resp *kmsg.ConsumerGroupHeartbeatResponse) func(*consumerHeartbeatRequest) {
	return func(r *consumerHeartbeatRequest) {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
}

func instance(id string) func(*consumerHeartbeatRequest) {
	return func(r *consumerHeartbeatRequest) { r.InstanceID = &id }
}

// consumerErrors sends invalid heartbeats.
func (a *recorder) consumerErrors() {
	for _, c := range []struct {
		what   string
		group  string
		member string
		epoch  int32
		change func(*consumerHeartbeatRequest)
	}{
		{"without a group", "", "m", 0, nil},
		{"without a member", "e", "", 1, nil},
		{"of an empty instance", "e", "m", 0, instance("")},
		{"of an empty rack", "e", "m", 0, func(r *consumerHeartbeatRequest) { r.RackID = text("") }},
		{"of an unknown member", "e", "m", 1, nil},
		{"of an unknown member that leaves", "e", "m", -1, nil},
		{"of no instance that leaves", "e", "m", -2, instance("i")},
		{"that leaves without an instance", "e", "m", -2, nil},
		{"of an epoch that cannot be", "e", "m", -3, nil},
		{"without a timeout", "e", "m", 0, func(r *consumerHeartbeatRequest) { r.RebalanceTimeoutMillis = -1 }},
		{"without a subscription", "e", "m", 0, func(r *consumerHeartbeatRequest) { r.SubscribedTopicNames = nil }},
		{"without a list of partitions", "e", "m", 0, func(r *consumerHeartbeatRequest) { r.Topics = nil }},
		{"that joins with partitions", "e", "m", 0, a.owning(map[string][]int32{"a": {0}})},
		{"with an unknown assignor", "e", "m", 0, func(r *consumerHeartbeatRequest) { r.ServerAssignor = text("best") }},
	} {
		var changes []func(*consumerHeartbeatRequest)
		if c.change != nil {
			changes = append(changes, c.change)
		}
		a.step("ConsumerGroupHeartbeat "+c.what, only(0, 1), consumerHeartbeat(c.group, c.member, c.epoch, changes...))
	}
	a.step("ConsumerGroupHeartbeat with a wrong expression", only(1),
		consumerHeartbeat("e", "m", 0, func(r *consumerHeartbeatRequest) { r.SubscribedTopicRegex = text("a[") }))
}

// consumerGroup makes members join a consumer group, rebalance, and leave.
func (a *recorder) consumerGroup() {
	a.step("ConsumerGroupHeartbeat, m1 joins", only(1), consumerHeartbeat("c", "m1", 0))
	a.step("ConsumerGroupHeartbeat, m1 joins once more", only(1), consumerHeartbeat("c", "m1", 0))
	a.step("ConsumerGroupHeartbeat, m1 has everything", only(1), consumerHeartbeat("c", "m1", 2, a.owning(map[string][]int32{"a": {0, 1}, "b": {0, 1}})))
	a.step("ConsumerGroupHeartbeat, m1 is alive", only(0, 1), consumerHeartbeat("c", "m1", 2))
	a.step("ConsumerGroupHeartbeat, m2 joins", only(1), consumerHeartbeat("c", "m2", 0, func(r *consumerHeartbeatRequest) { r.RackID = text("r") }))
	left := a.step("ConsumerGroupHeartbeat, m1 is to give", only(1), consumerHeartbeat("c", "m1", 2)).(*kmsg.ConsumerGroupHeartbeatResponse)
	a.describeConsumers("ConsumerGroupDescribe while m1 gives")
	a.offsetsOf("c", "m1", 2)
	a.step("ConsumerGroupHeartbeat, m1 has given", only(1), consumerHeartbeat("c", "m1", 2, keeping(left)))
	a.step("ConsumerGroupHeartbeat whose answer was lost", only(1), consumerHeartbeat("c", "m1", 2, keeping(left)))
	a.step("ConsumerGroupHeartbeat, m2 gets", only(1), consumerHeartbeat("c", "m2", 3))
	a.step("ConsumerGroupHeartbeat of an epoch of the future", only(1), consumerHeartbeat("c", "m2", 7))
	a.step("ConsumerGroupHeartbeat of an epoch of the past", only(1), consumerHeartbeat("c", "m1", 1))
	a.step("ConsumerGroupHeartbeat, s joins", only(1), consumerHeartbeat("c", "s", 0, instance("i")))
	a.step("ConsumerGroupHeartbeat of a fourth", only(1), consumerHeartbeat("c", "m4", 0))
	a.step("ConsumerGroupHeartbeat of one instance more", only(1), consumerHeartbeat("c", "t", 0, instance("i")))
	a.step("ConsumerGroupHeartbeat of another's instance", only(1), consumerHeartbeat("c", "t", 4, instance("i")))
	a.step("ConsumerGroupHeartbeat, s is away", only(1), consumerHeartbeat("c", "s", -2, instance("i")))
	a.step("ConsumerGroupHeartbeat, t is the instance", only(1), consumerHeartbeat("c", "t", 0, instance("i")))
	a.describeConsumers("ConsumerGroupDescribe of three")
	a.step("DescribeGroups of a consumer group", only(5, 6), func() kmsg.Request { return &kmsg.DescribeGroupsRequest{Groups: []string{"c"}} })
	a.step("ListGroups of both", only(4, 5), listed())
	a.step("ListGroups by type", only(5), listed("Consumer"))
	a.step("ListGroups by no type", only(5), listed("x"))
	a.step("OffsetDelete of what is read", only(0), func() kmsg.Request {
		return &kmsg.OffsetDeleteRequest{Group: "c", Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: "a", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}}
	})
	a.step("DeleteGroups with members", only(2), func() kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{"c"}} })
	a.step("ConsumerGroupHeartbeat, m1 leaves", only(1), consumerHeartbeat("c", "m1", -1))
	a.step("LeaveGroup of a consumer", only(5), func() kmsg.Request {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = "m2"
		return &kmsg.LeaveGroupRequest{Group: "c", Members: []kmsg.LeaveGroupRequestMember{m}}
	})
	a.describeConsumers("ConsumerGroupDescribe of one")
}

func (a *recorder) describeConsumers(what string) {
	a.step(what, only(0, 1), func() kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"c", "nobody", ""}, IncludeAuthorizedOperations: true}
	})
}

// offsetsOf commits and fetches offsets with the member's current epoch and with invalid epochs and members.
func (a *recorder) offsetsOf(group, member string, epoch int32) {
	for _, c := range []struct {
		what   string
		member string
		epoch  int32
	}{
		{"of a member", member, epoch}, {"of a member's past", member, epoch - 1}, {"of a member's future", member, 9},
		{"of no member", "x", epoch}, {"of no epoch", "", -1},
	} {
		what := c.what + " of " + group
		a.step("OffsetCommit "+what, only(8, 9, 10), func() kmsg.Request {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.Generation, req.MemberID, req.RetentionTimeMillis = group, c.epoch, c.member, -1
			t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
			t.Topic, t.TopicID, p.Offset = "a", a.topicIDs["a"], 7
			t.Partitions = append(t.Partitions, p)
			req.Topics = append(req.Topics, t)
			return req
		})
		a.step("OffsetFetch "+what, only(8, 9, 10), func() kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			g := kmsg.NewOffsetFetchRequestGroup()
			g.Group, g.MemberEpoch = group, c.epoch
			if c.member != "" {
				g.MemberID = &c.member
			}
			g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "a", TopicID: a.topicIDs["a"], Partitions: []int32{0}}}
			req.Groups = append(req.Groups, g)
			return req
		})
	}
}

// wrongGroupTypes sends requests for one group type to groups of another type.
func (a *recorder) wrongGroupTypes() {
	join := func(group, kind string) func() kmsg.Request {
		return func() kmsg.Request {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = group, kind, 10_000, 10_000
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0, 0, 0, 0, 0}}}
			return req
		}
	}
	a.step("JoinGroup of Connect in a consumer group", only(9), join("c", "connect"))
	a.step("JoinGroup in a Streams group", only(9), join("s", "consumer"))
	a.step("StreamsGroupHeartbeat in a consumer group", only(0), streamsHeartbeat("c", "w", 0))
	a.step("ConsumerGroupHeartbeat in a Streams group", only(1), consumerHeartbeat("s", "m", 0))
	describe := func() kmsg.Request { return &kmsg.StreamsGroupDescribeRequest{Groups: []string{"c"}} }
	a.step("StreamsGroupDescribe of a consumer group", only(0), describe)
	a.step("ConsumerGroupDescribe of a Streams group", only(1), func() kmsg.Request { return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"s"}} })
	a.step("DeleteGroups of all kinds", only(2), func() kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{"c", "s"}} })
}
