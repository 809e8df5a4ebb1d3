//go:build processes && linux

package failover

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testtier"
)

const resignedMessage = "no longer the active controller"

// TestStableWhenAllDisksPause freezes all disks together for 2 s, as a shared storage system can.
func TestStableWhenAllDisksPause(t *testing.T) {
	checkStable(t, func(b *testbed) {
		stall(b, target{victims: b.machines})
		time.Sleep(2 * time.Second)
	})
}

// TestStableWhenSomeDisksPause freezes the disk of the active controller, and then the disks of the other nodes, for less than the stall timeout.
func TestStableWhenSomeDisksPause(t *testing.T) {
	testtier.Soak(t)
	checkStable(t, func(b *testbed) {
		active := b.active()
		for _, victims := range slices.Repeat([][]*machine{{active}, without(b.machines, active)}, 3) {
			stall(b, target{victims: victims})
			time.Sleep(2500 * time.Millisecond)
			b.repair()
			time.Sleep(2 * time.Second)
		}
	}, slowFollowerMessage)
}

// TestStableUnderCPULoad runs the cluster alongside CPU-bound processes.
func TestStableUnderCPULoad(t *testing.T) {
	testtier.Soak(t)
	checkStable(t, func(b *testbed) {
		for range cluster.EnvInt(t, "KVORUM_BUSY_PROCESSES", 20) {
			defer process.Start(t, process.Spec{Name: "busy loop", Path: "sh", Args: []string{"-c", "while :; do :; done"}, Log: os.DevNull}).Kill()
		}
		time.Sleep(envDuration(t, "KVORUM_BUSY", time.Hour))
		if average, err := os.ReadFile("/proc/loadavg"); err == nil {
			t.Logf("load average: %s", bytes.Fields(average)[:3])
		}
	})
}

// TestStableUnderPacketLoss drops 1% of the packets between nodes and delays the others by up to 20 ms, in each direction.
func TestStableUnderPacketLoss(t *testing.T) {
	testtier.Soak(t)
	checkStable(t, func(b *testbed) {
		b.impair(network.Impairment{Loss: 0.01, Jitter: 20 * time.Millisecond}, links(b.machines, b.machines))
		time.Sleep(envDuration(t, "KVORUM_LOSSY", 10*time.Minute))
	})
}

// checkStable checks that a disturbance elects no controller, fences or demotes no broker, removes no follower and moves no leader. It uses the first
// selected topology. allowed lists the log messages of exceptions.
func checkStable(t *testing.T, disturb func(*testbed), allowed ...string) {
	b := startTestbed(t, kvorum, selectedTopologies(t)[0])
	before := b.leaders.snapshot()
	w := window{start: time.Now(), minimum: settleTime, limit: recoveryTimeout}
	b.note("starting the disturbance")
	disturb(b)
	b.repair()
	t.Logf("longest time without a success: %v", w.observe(b.load.probes))
	b.awaitRecovery()
	var moved []partition
	for p, after := range b.leaders.snapshot() {
		if after.LeaderEpoch != before[p].LeaderEpoch { // The epoch also reveals a leader that has moved back.
			moved = append(moved, p)
		}
	}
	if len(moved) > 0 {
		t.Errorf("%d partitions have a new leader epoch, including %v", len(moved), moved[0])
	}
	for _, message := range []string{resignedMessage, fencingMessage, demotingMessage, slowFollowerMessage} {
		if !slices.Contains(allowed, message) {
			b.checkNotLogged(message)
		}
	}
	b.checkHistory()
}
