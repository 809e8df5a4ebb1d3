//go:build processes

package responses

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TestShareGroupResponsesMatchApacheKafka sends the share group requests that Kafka 4.4 members and admin clients use.
func TestShareGroupResponsesMatchApacheKafka(t *testing.T) {
	scenario{
		properties: map[string]string{
			"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
			"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
			// kvorum's default heartbeat interval is shorter than Apache Kafka's (docs/internals/design/0015-heartbeat-intervals.md).
			"group.share.heartbeat.interval.ms": "5000",
		},
		directories: 1, run: (*recorder).shareGroups, version: peer.V44, golden: "testdata/apache-4.4.0-sharegroups.txt", differences: map[string]string{
			"DescribeShareGroupOffsets of topics, v0": "Apache Kafka fails on an unknown topic and closes the connection",
			"DescribeShareGroupOffsets of topics, v1": "Apache Kafka fails on an unknown topic and closes the connection",
		},
	}.compare(t)
}

// shareHeartbeat builds a heartbeat request for a member of share group s.
func shareHeartbeat(member string, epoch int32, topics ...string) func() kmsg.Request {
	return func() kmsg.Request {
		return &kmsg.ShareGroupHeartbeatRequest{GroupID: "s", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
	}
}

func (a *recorder) shareGroups() {
	created := a.request(7, func() kmsg.Request { return createSmall("jobs") }).(*kmsg.CreateTopicsResponse).Topics[0]
	a.hide = append(a.hide, kafka.UUID(created.TopicID).String(), "<id of jobs>")
	a.ids()["jobs"] = created.TopicID
	a.until("records", 13, a.produceTo(-1, "jobs", 0, records(false, batch.None, "x", "y", "z")), func(r kmsg.Response) bool {
		return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	a.until("the coordinator", 4, coordinators(0, "s"), func(r kmsg.Response) bool {
		return r.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode == 0
	})
	a.until("the group", 1, shareHeartbeat("m", 4, "jobs"), func(r kmsg.Response) bool {
		return r.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode == 69 // GROUP_ID_NOT_FOUND: the coordinator has loaded
	})
	a.step("ShareGroupHeartbeat of an unknown member", only(1), shareHeartbeat("m", 4))
	a.step("ShareGroupHeartbeat of a member that leaves no group", only(1), shareHeartbeat("m", -1))
	a.step("ShareGroupHeartbeat without topics", only(1), shareHeartbeat("m", 0))
	a.step("ShareGroupHeartbeat with a long id", only(1), shareHeartbeat("0123456789012345678901234567890123456", 0, "jobs"))
	a.step("ShareGroupHeartbeat without an id", only(1), shareHeartbeat("", 0, "jobs"))
	epoch := int32(0)
	a.until("an assignment", 1, func() kmsg.Request { return shareHeartbeat("m", epoch, "jobs")() }, func(r kmsg.Response) bool {
		resp := r.(*kmsg.ShareGroupHeartbeatResponse)
		epoch = resp.MemberEpoch
		return resp.ErrorCode == 0 && len(resp.Assignment.TopicPartitions) > 0
	})
	a.step("ShareGroupHeartbeat", only(1), shareHeartbeat("m", epoch))
	a.step("ShareGroupHeartbeat with all", only(1), shareHeartbeat("m", epoch, "jobs"))
	a.step("ShareGroupHeartbeat from the future", only(1), shareHeartbeat("m", epoch+7))
	a.step("ShareGroupDescribe", only(1), shareDescribe("s"))
	a.step("ShareGroupDescribe of none", only(1), shareDescribe("none"))
	a.step("ShareGroupDescribe without a name", only(1), shareDescribe(""))
	offsets := func(topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) func() kmsg.Request {
		return func() kmsg.Request {
			return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "s", Topics: topics}}}
		}
	}
	jobs := kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: "jobs", Partitions: []int32{0, 7}}
	none := kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: "none", Partitions: []int32{0}}
	a.step("DescribeShareGroupOffsets", only(0, 1), offsets())
	a.step("DescribeShareGroupOffsets of topics", only(0, 1), offsets(jobs, none))
	alter := func(offset int64) func() kmsg.Request {
		return func() kmsg.Request {
			return &kmsg.AlterShareGroupOffsetsRequest{GroupID: "s", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
				Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0, StartOffset: offset}, {Partition: 7}},
			}}}
		}
	}
	forget := func(topic string) func() kmsg.Request {
		return func() kmsg.Request {
			return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "s", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}
		}
	}
	a.step("AlterShareGroupOffsets with a member", only(0), alter(1))
	a.step("DeleteShareGroupOffsets with a member", only(0), forget("jobs"))
	a.step("DeleteGroups with a member", only(2), func() kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{"s"}} })
	a.step("ShareGroupHeartbeat that leaves", only(1), shareHeartbeat("m", -1))
	a.step("AlterShareGroupOffsets", only(0), alter(1))
	a.step("DescribeShareGroupOffsets after that", only(1), offsets())
	a.step("DeleteShareGroupOffsets", only(0), forget("jobs"))
	a.step("DeleteShareGroupOffsets again", only(0), forget("jobs"))
	a.step("DeleteShareGroupOffsets of none", only(0), forget("none"))
	a.step("DescribeShareGroupOffsets of nothing", only(1), offsets())
	a.step("ListGroups", only(5), func() kmsg.Request { return kmsg.NewPtrListGroupsRequest() })
	a.step("DescribeGroups", only(6), func() kmsg.Request { return &kmsg.DescribeGroupsRequest{Groups: []string{"s"}} })
	a.step("OffsetFetch", only(8), func() kmsg.Request {
		return &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "s", MemberEpoch: -1}}}
	})
	a.step("DeleteGroups", only(2), func() kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{"s"}} })
	a.step("ShareGroupDescribe after that", only(1), shareDescribe("s"))
}

func shareDescribe(group string) func() kmsg.Request {
	return func() kmsg.Request { return &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}} }
}
