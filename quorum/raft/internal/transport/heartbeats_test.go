package transport

import (
	"slices"
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

func TestRaftReceivesOneResponseForEachFrameOfHeartbeats(t *testing.T) {
	r, received := routeTo(t, newTransport(1, nil, ""))
	var delivered []raftpb.MessageType
	r.t.messages = func(batch raftpb.MessageBatch) {
		for _, m := range batch.Requests {
			delivered = append(delivered, m.Type)
		}
	}
	messages := func(kinds []raftpb.MessageType) (all []raftpb.Message) {
		for _, kind := range kinds {
			all = append(all, raftpb.Message{Type: kind})
		}
		return all
	}
	send := func(kinds ...raftpb.MessageType) {
		if err := r.SendMessageBatch(batchOf(r.to, r.t.cfg.Self, messages(kinds)...)); err != nil {
			t.Fatal(err)
		}
	}
	respond := func(when string, want ...raftpb.MessageType) {
		t.Helper()
		batch := batchOf(r.t.cfg.Self, r.to, messages([]raftpb.MessageType{raftpb.HeartbeatResp, raftpb.ReplicateResp, raftpb.HeartbeatResp})...)
		frame, err := batch.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		delivered = nil
		if err := r.t.receive(r.to.ID(), purposeMessages, frame); err != nil || !slices.Equal(delivered, want) {
			t.Errorf("%s: Raft received %v (%v), want %v", when, delivered, err, want)
		}
	}
	respond("without a connection", raftpb.ReplicateResp)
	r.checkDelivers(t, received, 1)
	for range 2 {
		send(raftpb.Heartbeat, raftpb.Heartbeat, raftpb.Heartbeat)
		respond("after heartbeats", raftpb.HeartbeatResp, raftpb.ReplicateResp)
		send(raftpb.Replicate)
		respond("before the next heartbeat", raftpb.ReplicateResp)
	}
}
