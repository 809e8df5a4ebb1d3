//go:build processes

package randomized

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/config"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/process"
	"kvorum/internal/planted"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs/powerloss"
)

// powerTestbed is a testbed whose nodes lose writes that were not fsynced when their power is cut.
type powerTestbed struct {
	*testbed
	journals []string // journal directories, by node
	lost     powerloss.Lost
	losses   int
}

// startPowerTestbed starts a powerTestbed. bug names a planted bug, and freeze is the maximum duration of occasional disk stalls. An empty string
// disables either.
func startPowerTestbed(t *testing.T, m testbedOptions, bug, freeze string) *powerTestbed {
	t.Helper()
	// These tests require every acknowledged record, so each must be on a second broker. The reference cluster has
	// this setting already. TestCorrelatedFaults (integration/faults/durability) covers power loss with min.insync.replicas=1.
	all := map[string]string{"min.insync.replicas": "2"}
	maps.Copy(all, m.properties)
	p := &powerTestbed{}
	top := t.TempDir() // on the same device as the nodes' directories
	for host := range numNodes {
		p.journals = append(p.journals, filepath.Join(top, fmt.Sprint(host)))
	}
	m.binary, m.properties = cluster.PlantedBinary(t), all
	m.wrap = func(host int) []string {
		return []string{"env", "KVORUM_POWERLOSS=" + p.journals[host], "KVORUM_PLANTED=" + bug, "KVORUM_FREEZE=" + freeze}
	}
	p.testbed = startTestbed(t, m)
	return p
}

func (p *powerTestbed) upTo(d time.Duration) time.Duration {
	return time.Duration(p.random.Int64N(int64(d)))
}

// startAll starts the nodes in random order and does not wait for them.
func (p *powerTestbed) startAll() {
	for _, n := range p.random.Perm(len(p.nodes)) {
		p.nodes[n].Start(p.t)
	}
}

// powerOffAll kills the nodes and discards their unsynced writes.
func (p *powerTestbed) powerOffAll() {
	var processes []*process.Process
	for _, n := range p.random.Perm(len(p.nodes)) {
		processes = append(processes, p.nodes[n].Process())
	}
	process.Pause(processes...) // Kill waits for the exit, which would give the other nodes time to finish their fsyncs.
	cluster.Kill(p.nodes...)
	p.losses++
	for n := range p.nodes {
		lost, err := powerloss.Lose(p.journals[n], p.random)
		if err != nil {
			p.t.Fatal(err)
		}
		p.lost.Files, p.lost.Bytes, p.lost.Names = p.lost.Files+lost.Files, p.lost.Bytes+lost.Bytes, p.lost.Names+lost.Names
	}
}

// TestPowerLossOfAll cuts the power of all nodes simultaneously, with each batch fsynced before it is acknowledged. The disks stall for longer than
// the election and session timeouts, so that the active controller changes while brokers return. This is the situation in which partitions risk
// staying leaderless. One loss takes 20 s.
func TestPowerLossOfAll(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferencePowerLossOfAll runs for every change.
	p, losses := startPowerTestbed(t, testbedOptions{}, "", "2s"), max(1, number(t, "KVORUM_ROUNDS", 1)/20)
	for range losses {
		p.awaitInSync()
		time.Sleep(p.upTo(500 * time.Millisecond)) // Let unsynced data accumulate.
		p.inject("power", "all nodes", func() {
			p.powerOffAll()
			p.startAll()
			for _, n := range p.nodes {
				n.WaitReady(p.ctx, t)
			}
		})
	}
	p.validate()
	p.reportLosses()
}

// reportLosses logs what the power losses have undone, and fails if they had no effect.
func (p *powerTestbed) reportLosses() {
	p.t.Helper()
	p.t.Logf("%d power losses changed %d files by up to %d bytes, and undid %d directory entry changes", p.losses, p.lost.Files, p.lost.Bytes, p.lost.Names)
	if p.lost.Files == 0 {
		p.t.Error("no file lost any data: the nodes are not using the power loss file system")
	}
}

// TestPowerLossDetectsPlantedBug plants a bug that lets a broker resume its previous incarnation after a power loss. The broker then leads without the
// records that it lost, and the history must detect that. It takes 10 s.
func TestPowerLossDetectsPlantedBug(t *testing.T) {
	testtier.Soak(t)
	p := startPowerTestbed(t, testbedOptions{properties: map[string]string{config.LogFlushBeforeAck: "false"}}, planted.ResumeAfterPowerLoss.String(), "")
	p.load.finish()
	for round := range 20 {
		p.awaitInSync()
		// A round can miss the bug, because the power loss may spare the leader's log. Whatever remains counts as synced, so each round needs new records.
		p.writeToEachPartition(round)
		brokers := p.random.Perm(numBrokers)
		for i := range brokers {
			brokers[i] += numControllers
		}
		for _, n := range brokers {
			p.nodes[n].Kill()
		}
		lost, err := powerloss.Lose(p.journals[brokers[0]], p.random)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range brokers {
			p.nodes[n].Start(t)
		}
		for _, n := range brokers {
			p.nodes[n].WaitReady(p.ctx, t)
		}
		p.awaitInSync()
		if violations := p.load.violations(p.ctx, t); len(violations) > 0 {
			t.Logf("found in round %d after %+v: %d violations, the first: %s", round, lost, len(violations), violations[0])
			return
		}
	}
	t.Error("the planted bug was not detected: brokers resumed after a power loss, but no record was missing")
}

// writeToEachPartition adds one acknowledged record to each partition and to the history.
func (p *powerTestbed) writeToEachPartition(round int) {
	client := cluster.NewClient(p.t, p.load.options(kgo.DefaultProduceTopic(recordsTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(p.ctx, recoveryTimeout)
	defer cancel()
	for partition := range int32(partitions) {
		value := fmt.Sprintf("round%d-%d", round, partition)
		p.load.history.Sent(value)
		r, err := client.ProduceSync(ctx, &kgo.Record{Partition: partition, Value: []byte(value)}).First()
		if err != nil {
			p.t.Fatal(err)
		}
		p.load.history.Acked(value, history.Position{Partition: partition, Offset: r.Offset})
	}
}
