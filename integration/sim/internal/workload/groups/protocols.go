package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// consumerProtocol is the consumer group protocol (KIP-848).
var consumerProtocol = groupProtocol{
	request: func(group string, m *subscriber, topic *image.Topic) kmsg.Request {
		q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, group, m.id, m.epoch
		if !m.sure || m.epoch == 0 {
			q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 10*memberSessionMs, []string{topic.Name}
			q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			if len(m.owned) > 0 {
				q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: m.owned})
			}
		}
		return q
	},
	parse: func(r kmsg.Response) heartbeatResult {
		a := r.(*kmsg.ConsumerGroupHeartbeatResponse)
		t := heartbeatResult{code: errcode.Code(a.ErrorCode), epoch: a.MemberEpoch}
		if a.Assignment != nil {
			t.owned = []int32{}
			for _, topic := range a.Assignment.Topics {
				t.owned = append(t.owned, topic.Partitions...)
			}
		}
		return t
	},
}

// streamsProtocol is the Kafka Streams group protocol (KIP-1071). Each member is a separate process.
var streamsProtocol = groupProtocol{
	request: func(group string, m *subscriber, topic *image.Topic) kmsg.Request {
		q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		q.Group, q.MemberID, q.MemberEpoch = group, m.id, m.epoch
		if !m.sure || m.epoch == 0 {
			q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
			if len(m.owned) > 0 {
				q.ActiveTasks = append(q.ActiveTasks, kmsg.TaskIDs{SubtopologyID: "0", Partitions: m.owned})
			}
		}
		if m.epoch == 0 {
			q.RebalanceTimeoutMillis, q.ProcessID = 10*memberSessionMs, &m.id
			q.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{topic.Name}},
			}}
		}
		return q
	},
	parse: func(r kmsg.Response) heartbeatResult {
		a := r.(*kmsg.StreamsGroupHeartbeatResponse)
		t := heartbeatResult{code: errcode.Code(a.ErrorCode), epoch: a.MemberEpoch}
		if a.ActiveTasks != nil {
			t.owned = []int32{}
			for _, tasks := range a.ActiveTasks {
				t.owned = append(t.owned, tasks.Partitions...)
			}
		}
		return t
	},
}

// streamsResponse converts a coordinator's result to a StreamsGroupHeartbeat response.
func streamsResponse(response any, code errcode.Code) kmsg.Response {
	if a, ok := response.(*streams.Response); ok {
		return a.StreamsGroupHeartbeatResponse
	}
	return streams.ErrorResponse(code.Err()).StreamsGroupHeartbeatResponse
}
