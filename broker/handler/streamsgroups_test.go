package handler

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// streamsGroups is a coordinator whose groups lack the topics "log" and "r".
type streamsGroups struct{}

func (streamsGroups) StreamsGroupHeartbeat(context.Context, groupcore.Client, *kmsg.StreamsGroupHeartbeatRequest) *streams.Response {
	a := &streams.Response{StreamsGroupHeartbeatResponse: kmsg.NewPtrStreamsGroupHeartbeatResponse()}
	a.HeartbeatIntervalMillis = 3_600_000
	a.AddMissingTopicsDetail("Internal topics are missing: log, r")
	a.Create = []kmsg.CreateTopicsRequestTopic{{Topic: "log", NumPartitions: 2}, {Topic: "r", NumPartitions: 3}}
	return a
}

func (streamsGroups) StreamsGroupDescribe(_ context.Context, q *kmsg.StreamsGroupDescribeRequest) *kmsg.StreamsGroupDescribeResponse {
	a := kmsg.NewPtrStreamsGroupDescribeResponse()
	for _, id := range q.Groups {
		g := kmsg.NewStreamsGroupDescribeResponseGroup()
		g.Group, g.State = id, streams.Settled
		a.Groups = append(a.Groups, g)
	}
	return a
}

func newStreamsFixture(t *testing.T) *fixture {
	w := newFixture(t, func(c *Config) { c.Streams, c.Broker.Group.Streams.Served = streamsGroups{}, true })
	w.publish(&record.FeatureLevelRecord{Name: image.FeatureStreamsVersion, FeatureLevel: 1})
	return w
}

func streamsHeartbeat(topics ...string) *kmsg.StreamsGroupHeartbeatRequest {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Group, q.MemberID, q.RebalanceTimeoutMillis = "app", "m", 1000
	q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	q.Topology = &streams.Topology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
		SubtopologyID: "0", SourceTopics: topics,
	}}}
	return q
}

// A heartbeat creates the application's internal topics. A topic that cannot be created is not retried during a backoff, and the members get the
// reason.
func TestStreamsInternalTopicsAreCreated(t *testing.T) {
	w := newStreamsFixture(t)
	var requested [][]string
	w.forward = func(q kmsg.Request) (kmsg.Response, error) {
		names, res := []string{}, q.ResponseKind().(*kmsg.CreateTopicsResponse)
		for _, topic := range q.(*kmsg.CreateTopicsRequest).Topics {
			names = append(names, topic.Topic)
			r := kmsg.NewCreateTopicsResponseTopic()
			if r.Topic = topic.Topic; topic.Topic == "r" {
				r.ErrorCode = int16(errcode.PolicyViolation)
			}
			res.Topics = append(res.Topics, r)
		}
		requested = append(requested, names)
		return res, nil
	}
	for range 2 {
		a := send[*kmsg.StreamsGroupHeartbeatResponse](w, 0, streamsHeartbeat("in"))
		want := "Internal topics are missing: log, r; Creation failed: r (" + errcode.PolicyViolation.Message() + ")."
		if len(a.Status) != 1 || a.Status[0].StatusDetail != want {
			t.Fatalf("got status %+v, want %q", a.Status, want)
		}
	}
	if len(requested) != 2 || !slices.Equal(requested[0], []string{"log", "r"}) || !slices.Equal(requested[1], []string{"log"}) {
		t.Fatalf("unexpected CreateTopics requests %v", requested)
	}
}

func TestStreamsRequestsAreChecked(t *testing.T) {
	w := newStreamsFixture(t)
	for _, c := range []struct {
		topic, want string
	}{{"__consumer_offsets", "prohibited"}, {"a b", "not valid"}} {
		a := send[*kmsg.StreamsGroupHeartbeatResponse](w, 0, streamsHeartbeat(c.topic))
		if code(a.ErrorCode) != errcode.StreamsInvalidTopology || !strings.Contains(*a.ErrorMessage, c.want) {
			t.Errorf("%s: %v %v", c.topic, code(a.ErrorCode), a.ErrorMessage)
		}
	}
	describe := kmsg.NewPtrStreamsGroupDescribeRequest()
	describe.Groups = []string{"app"}
	if a := send[*kmsg.StreamsGroupDescribeResponse](w, 0, describe); len(a.Groups) != 1 || a.Groups[0].State != streams.Settled {
		t.Errorf("%+v", a.Groups)
	}
	w.publish(&record.FeatureLevelRecord{Name: image.FeatureStreamsVersion})
	if a := send[*kmsg.StreamsGroupHeartbeatResponse](w, 0, streamsHeartbeat("in")); code(a.ErrorCode) != errcode.UnsupportedVersion {
		t.Errorf("without the feature: %v", code(a.ErrorCode))
	}
	a := send[*kmsg.StreamsGroupDescribeResponse](w, 0, describe)
	if len(a.Groups) != 1 || code(a.Groups[0].ErrorCode) != errcode.UnsupportedVersion {
		t.Errorf("without the feature: %+v", a.Groups)
	}
}
