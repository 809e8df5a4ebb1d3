//go:build processes

package responses

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TestShareDeliveriesMatchApacheKafka sends ShareFetch and ShareAcknowledge requests to a partition leader, including acknowledgements that no
// correct client would send.
func TestShareDeliveriesMatchApacheKafka(t *testing.T) {
	scenario{
		properties: map[string]string{
			"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
			"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
			"group.share.delivery.count.limit": "2",
		},
		directories: 1, run: (*recorder).shareDeliveries, version: peer.V44, golden: "testdata/apache-4.4.0-sharedeliveries.txt",
		differences: map[string]string{
			"ShareFetch of a topic that is gone":           "Apache Kafka's session also tracks the topic by name; kvorum reports an unknown topic ID",
			"ShareFetch by the id of the topic before":     "Apache Kafka fails with UNKNOWN_SERVER_ERROR",
			"ShareAcknowledge of another member's records": shareErrorText, "ShareAcknowledge of unknown offsets": shareErrorText,
			"ShareAcknowledge of more than was acquired": shareErrorText, "ShareAcknowledge of what was acquired and of what was not": shareErrorText,
			"ShareAcknowledge that overlap": shareErrorText, "ShareFetch that acknowledges unknown offsets": shareErrorText,
			"ShareAcknowledge of one in the middle again": shareErrorText, "ShareAcknowledge that renews what is finished": shareErrorText,
			"ShareAcknowledge that renews unknown offsets": shareErrorText,
		},
	}.compare(t)
}

const shareErrorText = "kvorum's error message includes the offset"

// shareMember is a member of share group s, with its share session on the leader.
type shareMember struct {
	*recorder
	id    string
	epoch int32 // session epoch of the next request
	topic kafka.TopicID
}

type (
	ackOfFetch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	ack        = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
)

// fetch builds a ShareFetch request for partition 0 with the next session epoch.
func (s *shareMember) fetch(acks ...ackOfFetch) func() kmsg.Request {
	return func() kmsg.Request {
		req := kmsg.NewPtrShareFetchRequest()
		group := "s"
		req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &s.id, s.epoch
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 200, 1, 1<<20, 100, 100
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: acks}}}}
		s.epoch++
		return req
	}
}

// acknowledge builds a ShareAcknowledge request for partition 0 with the next session epoch.
func (s *shareMember) acknowledge(acks ...ack) func() kmsg.Request {
	return func() kmsg.Request {
		group := "s"
		req := &kmsg.ShareAcknowledgeRequest{GroupID: &group, MemberID: &s.id, ShareSessionEpoch: s.epoch,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: acks}}}}}
		s.epoch++
		return req
	}
}

// withEpoch builds a request with the given session epoch, without advancing the member's own epoch.
func (s *shareMember) withEpoch(epoch int32, build func() kmsg.Request) func() kmsg.Request {
	return func() kmsg.Request {
		before := s.epoch
		defer func() { s.epoch = before }()
		s.epoch = epoch
		return build()
	}
}

// acquire fetches until the member has acquired the given number of additional records.
func (s *shareMember) acquire(what string, records int64) {
	s.until(what, 2, s.fetch(), func(r kmsg.Response) bool {
		for _, t := range r.(*kmsg.ShareFetchResponse).Topics {
			for _, p := range t.Partitions {
				for _, a := range p.AcquiredRecords {
					records -= a.LastOffset - a.FirstOffset + 1
				}
			}
		}
		return records == 0
	})
}

const accept, release, reject, renew = 1, 2, 3, 4

func (a *recorder) shareDeliveries() {
	m := &shareMember{recorder: a, id: "AAAAAAAAAAAAAAAAAAAAAQ", topic: a.createShareTopic("jobs", "<id of jobs>")}
	other := &shareMember{recorder: a, id: "AAAAAAAAAAAAAAAAAAAAAg", topic: m.topic}
	a.shareSessions(m)
	m.acquire("records", 5)
	a.shareAcknowledgements(m, other)
	a.shareRenewals(m)
	a.shareExhausted(m)
	a.shareSessionsEnd(m)
	a.topicRecreated(m)
}

// createShareTopic creates a topic with five records, and configures share group s to read it from the earliest offset.
func (a *recorder) createShareTopic(name, placeholder string) kafka.TopicID {
	created := a.request(7, func() kmsg.Request { return createSmall(name) }).(*kmsg.CreateTopicsResponse).Topics[0]
	a.hide = append(a.hide, kafka.UUID(created.TopicID).String(), placeholder)
	a.ids()[name] = created.TopicID
	for _, values := range [][]string{{"x", "y", "z"}, {"a", "b"}} {
		a.until("records", 13, a.produceTo(-1, name, 0, records(false, batch.None, values...)), func(r kmsg.Response) bool {
			return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0
		})
	}
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, "s"
	earliest := "earliest"
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &earliest}}
	a.until("the group config", 1, func() kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	}, func(r kmsg.Response) bool {
		return r.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
	})
	a.joinShareGroup(name)
	return created.TopicID
}

// joinShareGroup sends heartbeats for a member of share group s until the member is assigned the topic.
func (a *recorder) joinShareGroup(topic string) {
	a.until("the coordinator", 4, coordinators(0, "s"), func(r kmsg.Response) bool {
		return r.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode == 0
	})
	epoch := int32(0)
	a.until("an assignment", 1, func() kmsg.Request { return shareHeartbeat("m", epoch, topic)() }, func(r kmsg.Response) bool {
		resp := r.(*kmsg.ShareGroupHeartbeatResponse)
		epoch = resp.MemberEpoch
		if resp.ErrorCode != 0 || len(resp.Assignment.TopicPartitions) != 1 {
			return false
		}
		return resp.Assignment.TopicPartitions[0].TopicID == a.ids()[topic]
	})
}

// shareSessions tries invalid ways to open a share session.
func (a *recorder) shareSessions(m *shareMember) {
	a.step("ShareAcknowledge without a session", only(1, 2), m.withEpoch(1, m.acknowledge(ack{AcknowledgeTypes: []int8{accept}})))
	a.step("ShareAcknowledge that begins a session", only(1, 2), m.withEpoch(0, m.acknowledge(ack{AcknowledgeTypes: []int8{accept}})))
	a.step("ShareFetch that begins in the middle", only(1, 2), m.withEpoch(5, m.fetch()))
	a.step("ShareFetch that ends no session", only(1, 2), m.withEpoch(-1, m.fetch()))
	a.step("ShareFetch that begins with acknowledgements", only(1, 2), m.withEpoch(0, m.fetch(ackOfFetch{AcknowledgeTypes: []int8{accept}})))
	a.step("ShareFetch without a group", only(2), func() kmsg.Request {
		req := m.withEpoch(0, m.fetch())().(*kmsg.ShareFetchRequest)
		req.GroupID = nil
		return req
	})
	for _, id := range []string{"", "0123456789012345678901234567890123456"} {
		invalid := *m
		invalid.id = id
		a.step(fmt.Sprintf("ShareFetch of a member %q", id), only(2), invalid.withEpoch(0, invalid.fetch()))
		a.step(fmt.Sprintf("ShareAcknowledge of a member %q", id), only(2), invalid.withEpoch(1, invalid.acknowledge()))
	}
}

// shareAcknowledgements acknowledges records that m has acquired (offsets 0 to 4) and records that it has not.
func (a *recorder) shareAcknowledgements(m, other *shareMember) {
	all := func(first, last int64, types ...int8) ack {
		return ack{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
	}
	a.until("the other member's session", 2, other.fetch(), func(kmsg.Response) bool { return true })
	for _, tc := range []struct {
		name string
		by   *shareMember
		acks []ack
	}{
		{"of another member's records", other, []ack{all(0, 1, accept)}},
		{"of unknown offsets", m, []ack{all(100, 102, accept)}},
		{"of more than was acquired", m, []ack{all(3, 7, accept)}},
		{"of what was acquired and of what was not", m, []ack{all(0, 1, accept), all(100, 100, accept)}},
		{"backwards", m, []ack{all(3, 1, accept)}},
		{"in the wrong order", m, []ack{all(3, 4, accept), all(0, 1, accept)}},
		{"that overlap", m, []ack{all(0, 2, accept), all(2, 4, accept)}},
		{"of offsets below 0", m, []ack{all(-2, 0, accept)}},
		{"of no type", m, []ack{all(0, 1)}},
		{"of an unknown type", m, []ack{all(0, 1, 9)}},
		{"of too few types", m, []ack{all(0, 2, accept, accept)}},
		{"that renew without saying so", m, []ack{all(0, 1, renew)}},
		{"of nothing", m, nil},
	} {
		a.step("ShareAcknowledge "+tc.name, only(2), tc.by.acknowledge(tc.acks...))
	}
	a.step("ShareAcknowledge of an unknown partition", only(2), func() kmsg.Request {
		req := m.acknowledge(all(0, 1, accept))().(*kmsg.ShareAcknowledgeRequest)
		req.Topics[0].Partitions[0].Partition = 7
		return req
	})
	a.step("ShareAcknowledge of an unknown topic", only(2), func() kmsg.Request {
		req := m.acknowledge(all(0, 1, accept))().(*kmsg.ShareAcknowledgeRequest)
		req.Topics[0].TopicID = [16]byte{15: 1}
		return req
	})
	a.step("ShareFetch that acknowledges unknown offsets", only(2), m.fetch(ackOfFetch{FirstOffset: 50, LastOffset: 51, AcknowledgeTypes: []int8{accept}}))
	a.step("ShareAcknowledge", only(2), m.acknowledge(all(0, 0, accept)))
	a.step("ShareAcknowledge again", only(2), m.acknowledge(all(0, 0, accept)))
	a.step("ShareAcknowledge of one in the middle", only(1), m.acknowledge(all(2, 2, reject)))
	a.step("ShareAcknowledge of one in the middle again", only(1), m.acknowledge(all(2, 2, accept)))
}

// shareRenewals renews the acquisition locks that m still holds, on offsets 1, 3 and 4.
func (a *recorder) shareRenewals(m *shareMember) {
	renewal := func(first int64, more ...int8) func() kmsg.Request {
		return func() kmsg.Request {
			req := m.acknowledge(ack{FirstOffset: first, LastOffset: first, AcknowledgeTypes: append([]int8{renew}, more...)})().(*kmsg.ShareAcknowledgeRequest)
			req.IsRenewAck = true
			return req
		}
	}
	a.step("ShareAcknowledge that renews", only(2), renewal(1))
	a.step("ShareAcknowledge that renews what is finished", only(2), renewal(2))
	a.step("ShareAcknowledge that renews unknown offsets", only(2), renewal(70))
	a.step("ShareFetch that renews and wants records", only(2), func() kmsg.Request {
		req := m.withEpoch(m.epoch, m.fetch(ackOfFetch{FirstOffset: 1, LastOffset: 1, AcknowledgeTypes: []int8{renew}}))().(*kmsg.ShareFetchRequest)
		req.IsRenewAck = true
		return req
	})
	a.step("ShareFetch that renews", only(2), func() kmsg.Request {
		req := m.fetch(ackOfFetch{FirstOffset: 1, LastOffset: 1, AcknowledgeTypes: []int8{renew}})().(*kmsg.ShareFetchRequest)
		req.IsRenewAck, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords = true, 0, 0, 0, 0
		return req
	})
}

// shareExhausted releases records repeatedly until they reach the delivery count limit and are no longer delivered.
func (a *recorder) shareExhausted(m *shareMember) {
	back := func(first, last int64) ack {
		return ack{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{release}}
	}
	a.step("ShareAcknowledge that gives back", only(2), m.acknowledge(back(1, 1), back(3, 4)))
	m.acquire("the last delivery attempt", 3)
	a.step("ShareFetch when a member has everything", only(2), m.fetch())
	a.step("ShareAcknowledge that gives back for the last time", only(2), m.acknowledge(back(1, 1), back(3, 4)))
	a.step("ShareFetch when nothing is left", only(2), m.fetch())
	a.step("ShareAcknowledge of what is given up", only(2), m.acknowledge(ack{FirstOffset: 3, LastOffset: 4, AcknowledgeTypes: []int8{accept}}))
}

// shareSessionsEnd sends requests with stale and future session epochs, and then closes the session.
func (a *recorder) shareSessionsEnd(m *shareMember) {
	a.step("ShareFetch from the past", only(2), m.withEpoch(m.epoch-1, m.fetch()))
	a.step("ShareFetch from the future", only(2), m.withEpoch(m.epoch+5, m.fetch()))
	a.step("ShareAcknowledge from the past", only(2), m.withEpoch(m.epoch-1, m.acknowledge()))
	a.step("ShareAcknowledge from the future", only(2), m.withEpoch(m.epoch+5, m.acknowledge()))
	a.step("ShareFetch that ends the session", only(2), m.withEpoch(-1, m.fetch()))
	a.step("ShareFetch after the end", only(2), m.fetch())
}

// topicRecreated deletes the topic and creates a new topic with the same name.
func (a *recorder) topicRecreated(m *shareMember) {
	m.epoch = 0
	a.step("ShareFetch before the topic goes", only(2), m.fetch())
	gone := "jobs"
	a.request(6, func() kmsg.Request {
		return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &gone}}}
	})
	a.until("the topic to be deleted", 12, metadataOf(gone), func(r kmsg.Response) bool {
		return r.(*kmsg.MetadataResponse).Topics[0].ErrorCode == 3
	})
	a.step("ShareFetch of a topic that is gone", only(2), m.fetch())
	a.step("ShareAcknowledge of a topic that is gone", only(2), m.acknowledge(ack{AcknowledgeTypes: []int8{accept}}))
	returned := &shareMember{recorder: a, id: m.id, topic: a.createShareTopic(gone, "<id of the new jobs>")}
	a.step("ShareFetch by the id of the topic before", only(2), m.fetch())
	returned.acquire("the records of the new topic", 5)
	a.step("ShareAcknowledge of the new topic", only(2), returned.acknowledge(ack{LastOffset: 4, AcknowledgeTypes: []int8{accept}}))
	a.step("DescribeShareGroupOffsets of the new topic", only(1), func() kmsg.Request {
		return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "s"}}}
	})
}
