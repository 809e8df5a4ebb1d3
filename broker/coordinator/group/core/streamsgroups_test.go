package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/protocol/errcode"
)

func streamsHeartbeat(id, member string, epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Group, q.MemberID, q.MemberEpoch = id, member, epoch
	q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if process := "p"; epoch == 0 {
		q.ProcessID, q.RebalanceTimeoutMillis = &process, 60_000
		q.Topology = &streams.Topology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{"orders"},
		}}}
	}
	return q
}

// A streams group replaces an empty classic group and keeps its offsets.
func TestStreamsGroupReplacesEmptyClassicGroup(t *testing.T) {
	w := newHarness(t)
	if got := w.commitStandalone("billing", 9); got != errcode.None {
		t.Fatal(got)
	}
	loop := streamsHeartbeat("billing", "m", 0)
	loop.Topology.Subtopologies[0].SourceTopics = nil
	for what, q := range map[string]*kmsg.StreamsGroupHeartbeatRequest{
		"topology without source topics": loop, "heartbeat without joining": streamsHeartbeat("billing", "m", 3),
		"leave without joining": streamsHeartbeat("other", "m", -1),
	} {
		if a := w.roundTrip(q).(*streams.Response); a.ErrorCode == 0 || len(w.state.List(nil, []string{"classic"})) != 1 {
			t.Errorf("%s: got %v and groups %+v, want an error and only the classic group", what, errcode.Code(a.ErrorCode), w.state.List(nil, nil))
		}
	}
	if a := w.roundTrip(streamsHeartbeat("billing", "m", 0)).(*streams.Response); a.ErrorCode != 0 || a.MemberEpoch == 0 {
		t.Fatalf("%v %+v", errcode.Code(a.ErrorCode), a.StreamsGroupHeartbeatResponse)
	}
	l := w.state.List(nil, nil)
	if len(l) != 1 || l[0].GroupType != "Streams" || l[0].GroupState != streams.NotReady || w.offsetOf("billing") != 9 {
		t.Errorf("after conversion: got groups %+v and offset %d, want one streams group and 9", l, w.offsetOf("billing"))
	}
	if d := w.state.DescribeStreams("billing", false); d.ErrorCode != 0 || len(d.Members) != 1 || d.Topology == nil {
		t.Errorf("unexpected description: %+v", d)
	}
	if d := w.state.DescribeStreams("none", false); errcode.Code(d.ErrorCode) != errcode.GroupIDNotFound {
		t.Errorf("unknown group: got %+v, want GROUP_ID_NOT_FOUND", d)
	}
	w.check()
}
