package quorum

import (
	"maps"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum/core"
	"kvorum/quorum/raft"
)

// recordingQuorum records what Raft is told about broker nodes and about whether this controller is behind.
type recordingQuorum struct {
	raft.Quorum
	nodes  map[kafka.NodeID]bool
	behind []bool
}

func (h *recordingQuorum) SetBrokerNodes(nodes map[kafka.NodeID]bool) { h.nodes = nodes }
func (h *recordingQuorum) Behind(behind bool)                         { h.behind = append(h.behind, behind) }
func (h *recordingQuorum) SetAddresses(map[kafka.NodeID]string)       {}
func (h *recordingQuorum) Observers() []raft.Member                   { return nil }
func (h *recordingQuorum) Changes() bool                              { return false }

// A topic change is acknowledged once all brokers have applied it. If Raft did not know which nodes run brokers, brokers on combined nodes would
// receive the change one Raft heartbeat late.
func TestRaftKnowsWhereBrokersRun(t *testing.T) {
	recorder := &recordingQuorum{}
	c := &Controller{cfg: ControllerConfig{Quorum: recorder}}
	before := &core.State{Image: image.Empty()}
	for i, x := range []struct {
		record record.Record
		want   map[kafka.NodeID]bool
	}{
		{&record.RegisterBrokerRecord{BrokerID: 4, BrokerEpoch: 1}, map[kafka.NodeID]bool{4: true}},
		{&record.RegisterBrokerRecord{BrokerID: 5, BrokerEpoch: 2}, map[kafka.NodeID]bool{4: true, 5: true}},
		{&record.UnregisterBrokerRecord{BrokerID: 4, BrokerEpoch: 1}, map[kafka.NodeID]bool{5: true}},
	} {
		delta := image.NewDelta(before.Image)
		if err := delta.ReplayAt(kafka.Offset(i), x.record); err != nil {
			t.Fatal(err)
		}
		now := &core.State{Image: delta.Apply(image.Position{Offset: kafka.Offset(i)})}
		c.notifyRaft(before, now)
		if !maps.Equal(recorder.nodes, x.want) {
			t.Errorf("after %T: Raft has broker nodes %v", x.record, recorder.nodes)
		}
		before = now
	}
}
