package core

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/quorum/controller"
)

var hung = DialAnswer{Reached: "localhost:9092"}

// stall makes brokers hang for the given time, and then lets them run for a second.
func (c *faultCluster) stall(ms int64, ids ...kafka.BrokerID) {
	c.down = dialResults{}
	for _, id := range ids {
		c.down[id] = hung
	}
	c.run(ms)
	c.down = nil
	c.run(1000)
}

func (c *faultCluster) wantFenced(want ...kafka.BrokerID) {
	c.t.Helper()
	var got []kafka.BrokerID
	for b := range c.core.committed().Brokers() {
		if b.Fenced {
			got = append(got, b.ID)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("got fenced brokers %v, want %v", got, want)
	}
}

func (c *faultCluster) wantDemoted(want ...kafka.BrokerID) {
	c.t.Helper()
	if got := slices.Sorted(maps.Keys(c.core.State().Demoted)); !slices.Equal(got, want) {
		c.t.Fatalf("got demoted brokers %v, want %v", got, want)
	}
}

func (c *faultCluster) wantSuspended(want bool) {
	c.t.Helper()
	if got := c.core.State().FastFailoverSuspended; got != want {
		c.t.Fatalf("fast failover is suspended: %t, want %t", got, want)
	}
}

// TestOverloadedClusterSettles models brokers that share too few cores: whenever the controller has fenced brokers, the changes stall four other brokers.
func TestOverloadedClusterSettles(t *testing.T) {
	c := newFaultClusterOf(t, 12, "2")
	rounds := 0
	for fenced := int64(-1); fenced != c.core.stats.FencedHanging; rounds++ {
		fenced = c.core.stats.FencedHanging
		first := kafka.BrokerID(4 + rounds%3*4)
		c.stall(6000, first, first+1, first+2, first+3)
	}
	if rounds != 2 {
		t.Errorf("the cluster settled after %d rounds of stalls, want 2", rounds)
	}
	c.wantSuspended(true)

	c.run(firstSuspensionMs)
	c.wantSuspended(false)
	c.down = dialResults{15: hung}
	c.run(2000)
	c.wantFenced(15)
}

// accuseBriefly makes four brokers report a peer as unreachable and withdraw the report.
func (c *faultCluster) accuseBriefly() {
	c.unreachable = accusations{4: {5}, 6: {7}, 8: {9}, 10: {11}}
	c.run(250)
	c.unreachable = accusations{4: {}, 6: {}, 8: {}, 10: {}}
	c.run(250)
}

func TestRealFailuresAreHandledDuringSuspension(t *testing.T) {
	c := newFaultClusterOf(t, 12, "2")
	c.accuseBriefly()
	c.wantSuspended(true)

	const connection = 7
	heartbeat := Request{Connection: connection, DeadlineMs: c.now + 1000, Body: &kmsg.BrokerHeartbeatRequest{
		BrokerID: 15, BrokerEpoch: int64(c.core.committed().Broker(15).Epoch), CurrentMetadataOffset: int64(c.core.end()),
	}}
	c.step(heartbeat)
	c.run(250) // the controller dials the listener
	c.step(heartbeat)
	c.down, c.unreachable, c.disks = dialResults{13: {}, 14: hung, 15: {Refused: true}}, accusations{8: {9}, 12: {13}}, diskReports{4: stalled}
	c.step(ConnectionEnded{Connection: connection, ByPeer: true})
	c.run(1000)
	c.wantFenced(15)
	c.run(c.core.cfg.Settings.SessionTimeoutMs - 2000)
	c.wantFenced(15)
	c.wantDemoted(4)
	c.run(2000)
	c.wantFenced(13, 14, 15)
	c.run(firstSuspensionMs)
	c.wantDemoted(4, 9)
}

func TestSuspensionSurvivesControllerFailover(t *testing.T) {
	c := newFaultClusterOf(t, 12, "2")
	standby := c.core.cfg
	standby.Self, c.dials = 2, nil
	c.core = New(standby)
	c.step(Committed{Batches: c.log})
	c.accuseBriefly()
	c.wantSuspended(false)
	c.down, c.unreachable = dialResults{4: hung}, accusations{5: {4}}
	c.step(Leadership{Term: 2, Self: true})
	c.run(3000)
	c.wantSuspended(true)
	c.wantFenced()
}

func TestLossOfRackIsNoFalseAlarm(t *testing.T) {
	for name, answer := range map[string]DialAnswer{"hung": hung, "unreachable": {}} {
		t.Run(name, func(t *testing.T) {
			c := newFaultClusterOf(t, 12, "2")
			c.down = dialResults{4: answer, 7: answer, 10: answer, 13: answer}
			c.run(1000)
			c.unreachable = accusations{5: {4}, 8: {7}, 11: {10}, 14: {13}}
			c.run(500)
			c.wantFenced(4, 7, 10, 13)
			c.unreachable = accusations{5: {}, 8: {}, 11: {}, 14: {}}
			c.run(c.core.cfg.Settings.SessionTimeoutMs)
			c.down = nil
			c.run(1000)
			c.wantFenced()
			c.wantSuspended(false)
		})
	}
}

func TestSuspensionPeriod(t *testing.T) {
	var f falseAlarms
	overload := func(nowMs int64, alarms, clusterSize int) (periodMs int64) {
		for id := range kafka.BrokerID(alarms) {
			f.record(controller.NewLink(id, id), clusterSize, nowMs)
		}
		return max(0, f.untilMs-nowMs)
	}
	var got []int64
	for range 6 {
		got = append(got, overload(f.untilMs+1, 4, 12))
	}
	got = append(got, overload(f.untilMs+stableMs, 4, 12), overload(f.untilMs+stableMs, 3, 12), overload(f.untilMs+2*stableMs, 49, 1000))
	if want := []int64{60_000, 120_000, 240_000, 480_000, 600_000, 600_000, 60_000, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("got suspensions of %d ms, want %d", got, want)
	}
}

func TestOneFlappingBrokerCountsOnce(t *testing.T) {
	var f falseAlarms
	for peer := range kafka.BrokerID(12) {
		f.record(controller.NewLink(5, peer), 12, 1000)
	}
	if len(f.recent) != 1 || f.untilMs > 0 {
		t.Errorf("got %+v, want one false alarm and no suspension", f)
	}
}

func TestOneFlappingBrokerDoesNotProlongSuspension(t *testing.T) {
	c := newFaultClusterOf(t, 12, "2")
	c.accuseBriefly()
	c.wantSuspended(true)
	for until := c.now + falseAlarmWindowMs + firstSuspensionMs; c.now <= until; c.run(10_000) {
		c.unreachable = accusations{12: {4, 6, 8, 10}}
		c.run(250)
		c.unreachable = accusations{12: {}}
	}
	c.wantSuspended(false)
}

func TestPausesOfApacheKafkaBrokersAreNoFalseAlarms(t *testing.T) {
	c := newFaultClusterOf(t, 12, "2", 5, 7, 9, 11)
	c.accuseBriefly()
	c.wantSuspended(false)
}

func TestFirstCheckOfNewControllerIsNoFalseAlarm(t *testing.T) {
	c := newFaultClusterOf(t, 12, "2")
	c.dials = nil
	c.step(Leadership{Term: 2, Self: true})
	c.stall(LivenessTimeoutMs, 4, 5, 6, 7)
	c.wantFenced()
	c.wantSuspended(false)
}

func TestStoredReports(t *testing.T) {
	f := falseAlarms{accusations: map[kafka.BrokerID]accusation{}}
	registered := func(id kafka.BrokerID, _ kafka.BrokerEpoch) bool { return id < 10 }
	f.withdrawn(protocol.FaultReport{Broker: 4, Epoch: 1, Unreachable: []protocol.UnreachablePeer{{Broker: 5}, {Broker: 5}, {Broker: 99}}}, registered, 1000)
	if got := f.accusations[4].peers; len(got) != 1 {
		t.Errorf("stored %v, want each registered broker once", got)
	}
	if got := f.withdrawn(protocol.FaultReport{Broker: 4, Epoch: 2}, registered, 2000); len(got) > 0 {
		t.Errorf("a restart of the reporting broker withdrew %v", got)
	}
}
