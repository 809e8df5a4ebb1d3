//go:build processes && linux

package failover

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestWritesResumeDuringEachFault checks that the reference cluster fails over without waiting for a broker session to expire, loses nothing, and
// recovers by itself when the fault ends. Two faults are left to the benchmark, because their outcome depends on timing: a broker that is cut off from the
// controller soon loses its session, and a slow follower is not much slower than the others on a busy machine.
func TestWritesResumeDuringEachFault(t *testing.T) {
	testbeds := newPool(t, 3)
	defer testbeds.wait()
	for _, f := range selectedFaults(t, reference,
		"kill-active", "hang-active", "vanish-active", "isolate", "stall", "full", "cut-follower") {
		testbeds.run(f.name, func(t *testing.T) {
			b := startTestbed(t, kvorum, reference)
			// The limit is below replica.lag.time.max.ms, so the ordinary removal of a lagging follower cannot pass the test.
			o := b.measure(f, 0, b.load.probes, envDuration(t, "KVORUM_LIMIT", 28*time.Second))
			if t.Log(o); len(o.stalled) > 0 {
				t.Error("the load did not resume during the fault")
			}
			b.repair()
			b.awaitRecovery()
			b.checkNotLogged(sessionExpiredMessage)
			b.checkHistory()
		})
	}
}

// TestBrokersLeaveAStalledController checks that dedicated brokers follow the new active controller while the old one still responds but cannot write.
func TestBrokersLeaveAStalledController(t *testing.T) {
	b := startTestbed(t, kvorum, sixProcesses)
	if o := b.measure(fault{name: "stall-active", inject: stall, active: true}, 0, b.load.probes, 28*time.Second); len(o.stalled) > 0 {
		t.Errorf("the load did not resume during the fault: %v", o)
	}
}

// TestDeposedLeaderAcknowledgesNothing checks that a leader that reaches only clients acknowledges no acks=1 record that is sent after another broker
// reports a new leader. Such a record would be lost.
func TestDeposedLeaderAcknowledgesNothing(t *testing.T) {
	testbeds := newPool(t, 2)
	defer testbeds.wait()
	for name, active := range map[string]bool{"standby": false, "active": true} {
		testbeds.run(name, func(t *testing.T) {
			b := startTestbed(t, kvorum, reference)
			at := b.chooseTarget(active, 0)
			p, produce := b.leaderAckProducer(at.broker)
			b.await("the leader acknowledges a record", func(context.Context, *kgo.Client) error { return produce() })
			b.inject(fault{name: "isolate", inject: isolate}, at)
			b.await("another broker leads", func(context.Context, *kgo.Client) error {
				if leader := b.leaders.of(p); leader < 0 || leader == at.broker.id {
					return fmt.Errorf("the leader of %v is %d", p, leader)
				}
				return nil
			})
			for deposed := time.Now(); time.Since(deposed) < 3*time.Second; time.Sleep(pollInterval) {
				if produce() == nil {
					t.Fatalf("broker %d acknowledged a record %v after broker %d became the leader of %v", at.broker.id, time.Since(deposed), b.leaders.of(p), p)
				}
			}
		})
	}
}

// leaderAckProducer returns a partition that a broker leads, and a function that sends one acks=1 record for that partition to that broker.
func (b *testbed) leaderAckProducer(m *machine) (partition, func() error) {
	p := partition{scratchTopic, 0}
	for ; b.leaders.of(p) != m.id; p.index++ {
		if p.index == replicas {
			b.t.Fatalf("broker %d leads no partition of %s", m.id, scratchTopic)
		}
	}
	broker := b.newRouter(&probe{}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()).brokers[m.id]
	return p, func() error {
		req := (&producer{id: -1, epoch: -1}).produceRequest(p, -1, "record")
		req.Acks = 1
		resp, err := broker.Request(b.t.Context(), req)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(errorCode(resp))
	}
}
