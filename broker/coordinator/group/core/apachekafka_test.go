package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// These are behaviors of Apache Kafka 4.4 that clients and tools can observe. Each case is named after the method that implements it there.
func TestApacheKafkaBehaviors(t *testing.T) {
	for _, c := range []struct {
		rule, want string
		play       func(w *harness) string
	}{
		{"GroupCoordinatorService.describeGroups: a group may have an empty name", "Dead GROUP_ID_NOT_FOUND, then Empty NONE", func(w *harness) string {
			before := w.described("")
			w.commitStandalone("", 7)
			return before + ", then " + w.described("")
		}},
		{
			"ClassicGroupMember.describeNoMetadata: assignments are described during a rebalance",
			`PreparingRebalance NONE "all"`,
			func(w *harness) string {
				first := w.classic("a", subscription("t"))
				w.advance(3000)
				q := kmsg.NewPtrSyncGroupRequest()
				q.Group, q.MemberID, q.Generation = "g", first, 1
				q.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: first, MemberAssignment: []byte("all")}}
				w.roundTrip(q)
				w.classic("b", subscription("t"))
				return strings.TrimSuffix(w.described("g"), ` ""`)
			},
		},
		{"GroupMetadataManager.throwIfConsumerGroupIsFull: the size is checked before the instance ID", "GROUP_MAX_SIZE_REACHED", func(w *harness) string {
			w.config.Consumer.MaxSize = 1
			w.heartbeat(consumerHeartbeat("m", 0))
			q, instance := consumerHeartbeat("other", 5), "i"
			q.InstanceID = &instance
			return errcode.Code(w.roundTrip(q).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode).String()
		}},
		{
			"GroupMetadataManager.classicGroupJoinToConsumerGroup: a member gets its ID before its subscription is parsed",
			"MEMBER_ID_REQUIRED, then INCONSISTENT_GROUP_PROTOCOL",
			func(w *harness) string {
				w.heartbeat(consumerHeartbeat("m", 0))
				q := classicJoin([]byte{0})
				first := w.roundTrip(q).(*kmsg.JoinGroupResponse)
				q.MemberID = first.MemberID
				return fmt.Sprint(errcode.Code(first.ErrorCode), ", then ", errcode.Code(w.roundTrip(q).(*kmsg.JoinGroupResponse).ErrorCode))
			},
		},
		{
			"OffsetMetadataManager.commitOffset: oversized metadata is rejected before the member epoch is checked",
			"OFFSET_METADATA_TOO_LARGE, then STALE_MEMBER_EPOCH",
			func(w *harness) string {
				a, _ := w.heartbeat(consumerHeartbeat("m", 0))
				long, short := strings.Repeat("m", w.config.OffsetMetadataMax+1), ""
				commit := func(metadata *string) errcode.Code {
					q := kmsg.NewPtrOffsetCommitRequest()
					q.Version, q.Group, q.MemberID, q.Generation = 10, "g", "m", a.MemberEpoch-1
					q.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Metadata: metadata}}}}
					return errcode.Code(w.roundTrip(q).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
				}
				return fmt.Sprint(commit(&long), ", then ", commit(&short))
			},
		},
		{
			"GroupConfig.evaluateValues: group configs are clamped to the broker's bounds",
			"5000, then 7000",
			func(w *harness) string {
				w.config.Ranges = map[string][2]int64{"consumer.heartbeat.interval.ms": {5000, 7000}}
				text := ""
				for _, value := range []string{"1", " 7001 "} {
					w.configure("consumer.heartbeat.interval.ms", value)
					a, _ := w.heartbeat(consumerHeartbeat("m", 0))
					text += fmt.Sprint(", then ", a.HeartbeatIntervalMillis)
				}
				return strings.TrimPrefix(text, ", then ")
			},
		},
	} {
		t.Run(c.rule, func(t *testing.T) {
			w := newMixedGroup(t, nil).harness
			if got := c.play(w); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			w.check()
		})
	}
}

// configure sets a group-level config for group g.
func (w *harness) configure(key, value string) {
	w.t.Helper()
	im := image.Empty()
	d := image.NewDelta(im)
	if err := d.Replay(&record.ConfigRecord{ResourceType: int8(image.ResourceGroup), ResourceName: "g", Name: key, Value: &value}); err != nil {
		w.t.Fatal(err)
	}
	w.config.Topics = w.config.Topics.Next(d.Changes(d.Apply(image.Position{Offset: 1})))
}

// described formats the DescribeGroups response for a group and its members.
func (w *harness) described(id string) string {
	d := w.state.Describe(6, id)
	text := fmt.Sprint(d.State, " ", errcode.Code(d.ErrorCode))
	for _, m := range d.Members {
		text += fmt.Sprintf(" %q", m.MemberAssignment)
	}
	return text
}

func classicJoin(metadata []byte) *kmsg.JoinGroupRequest {
	q := kmsg.NewPtrJoinGroupRequest()
	q.Version, q.Group, q.ProtocolType, q.SessionTimeoutMillis, q.RebalanceTimeoutMillis = 9, "g", consumerType, 10_000, 60_000
	q.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata}}
	return q
}

// classic starts a join to a classic group and returns the member ID. The JoinGroup response arrives later.
func (w *harness) classic(client string, metadata []byte) string {
	w.t.Helper()
	q := classicJoin(metadata)
	w.request(client, q)
	q = classicJoin(metadata)
	q.MemberID = w.responses[0].Response.(*kmsg.JoinGroupResponse).MemberID
	w.request(client, q)
	return q.MemberID
}
