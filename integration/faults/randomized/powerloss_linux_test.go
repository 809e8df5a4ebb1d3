package randomized

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/process"
	"kvorum/internal/planted"
	"kvorum/internal/testtier"
	"kvorum/internal/vfs/powerloss"
)

// The numbers of power losses for KVORUM_ROUNDS=200, scaled as in faultMix.
const (
	loseOneFull     = 40
	loseSeveralFull = 15
	loseAllFull     = 15
)

// powerTestbed is a testbed whose nodes lose writes that were not fsynced when their power is cut.
type powerTestbed struct {
	*testbed
	journals []string // journal directories, by node
	lost     powerloss.Lost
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

// cutPower kills the nodes, discards the unsynced writes of the first losing nodes, and restarts all of them in random order.
func (p *powerTestbed) cutPower(nodes []int, losing int) {
	var names []string
	for i, n := range nodes {
		names = append(names, p.nodes[n].String())
		if i >= losing {
			names[i] += " (only killed)"
		}
	}
	p.inject("power", strings.Join(names, ", "), func() {
		p.powerOff(nodes, losing)
		time.Sleep(p.upTo(600 * time.Millisecond)) // Let some nodes return after new leaders were elected.
		p.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		for _, n := range nodes {
			p.nodes[n].Start(p.t)
		}
		for _, n := range nodes {
			p.nodes[n].WaitReady(p.ctx, p.t)
		}
	})
}

// powerOff kills the nodes and discards the unsynced writes of the first losing nodes.
func (p *powerTestbed) powerOff(nodes []int, losing int) {
	var processes []*process.Process
	for _, n := range nodes {
		processes = append(processes, p.nodes[n].Process())
	}
	process.Pause(processes...) // Kill waits for the exit, which would give the other nodes time to finish their fsyncs.
	for _, n := range nodes {
		p.nodes[n].Kill()
	}
	for _, n := range nodes[:losing] {
		lost, err := powerloss.Lose(p.journals[n], p.random)
		if err != nil {
			p.t.Fatal(err)
		}
		p.lost.Files, p.lost.Bytes, p.lost.Names = p.lost.Files+lost.Files, p.lost.Bytes+lost.Bytes, p.lost.Names+lost.Names
	}
}

// loseOne cuts the power of one node.
func (p *powerTestbed) loseOne() { p.cutPower([]int{p.random.IntN(len(p.nodes))}, 1) }

// loseSeveral cuts the power of one broker and some controllers, and may kill other brokers.
func (p *powerTestbed) loseSeveral() {
	controllers := p.random.Perm(numControllers)[:1+p.random.IntN(numControllers)]
	brokers := p.random.Perm(numBrokers)[:1+p.random.IntN(numBrokers)]
	for i := range brokers {
		brokers[i] += numControllers
	}
	p.cutPower(slices.Concat(controllers, brokers), len(controllers)+1)
}

// flushed makes brokers fsync each batch before acknowledging it, which is required to survive the simultaneous loss of all page caches.
var flushed = map[string]string{"log.flush.interval.messages": "1"}

// loseAll cuts the power of all nodes.
func (p *powerTestbed) loseAll() { p.cutPower(p.random.Perm(len(p.nodes)), len(p.nodes)) }

// TestPowerLoss cuts the power of nodes under the load of TestRandomFaults. It stays within the bound in which no acknowledged record may be lost: fewer than
// min.insync.replicas brokers lose power at a time, and all replicas are in sync before each loss. It takes 20 s for KVORUM_ROUNDS=20, plus the time
// to build the binary that simulates power loss.
func TestPowerLoss(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS") // TestReferencePowerLoss runs for every change.
	rounds := number(t, "KVORUM_ROUNDS", 2)
	share := func(full int) int { return max(1, full*rounds/200) }
	plan := slices.Concat(slices.Repeat([]func(*powerTestbed){(*powerTestbed).loseOne}, share(loseOneFull)),
		slices.Repeat([]func(*powerTestbed){(*powerTestbed).loseSeveral}, share(loseSeveralFull)))
	startPowerTestbed(t, testbedOptions{}, "", "").losePower(plan)
}

// TestReferencePowerLoss cuts the power of one node of the reference cluster at a time, and kills up to two others with it.
func TestReferencePowerLoss(t *testing.T) {
	t.Parallel()
	loss := func(p *powerTestbed) { p.cutPower(p.random.Perm(len(p.nodes))[:1+p.random.IntN(len(p.nodes))], 1) }
	startPowerTestbed(t, testbedOptions{reference: true}, "", "").losePower(slices.Repeat([]func(*powerTestbed){loss}, max(2, securedRounds(t)/4)))
}

// TestPowerLossOfAll cuts the power of all nodes simultaneously, with each batch fsynced before it is acknowledged. The disks stall for longer than
// the election and session timeouts, so that the active controller changes while brokers return. This is the situation in which partitions risk
// staying leaderless. One loss takes 20 s.
func TestPowerLossOfAll(t *testing.T) {
	testtier.Soak(t, "KVORUM_ROUNDS", "KVORUM_SECURED_ROUNDS") // TestReferencePowerLossOfAll runs for every change.
	losses := max(1, loseAllFull*number(t, "KVORUM_ROUNDS", 2)/200)
	startPowerTestbed(t, testbedOptions{properties: flushed}, "", "2s").losePower(slices.Repeat([]func(*powerTestbed){(*powerTestbed).loseAll}, losses))
}

// losePower runs the power losses of a plan in random order and validates the result.
func (p *powerTestbed) losePower(plan []func(*powerTestbed)) {
	p.t.Helper()
	p.random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	for _, fault := range plan {
		p.awaitInSync()
		time.Sleep(p.upTo(500 * time.Millisecond)) // Let unsynced data accumulate.
		fault(p)
	}
	p.validate()
	p.reportLosses(len(plan))
}

// reportLosses logs what the power losses have undone, and fails if they had no effect.
func (p *powerTestbed) reportLosses(losses int) {
	p.t.Helper()
	p.t.Logf("%d power losses changed %d files by up to %d bytes, and undid %d directory entry changes", losses, p.lost.Files, p.lost.Bytes, p.lost.Names)
	if p.lost.Files == 0 {
		p.t.Error("no file lost any data: the nodes are not using the power loss file system")
	}
}

// TestPowerLossDetectsPlantedBug plants a bug that lets a broker resume its previous incarnation after a power loss. The broker then leads without the
// records that it lost, and the history must detect that. It takes 10 s.
func TestPowerLossDetectsPlantedBug(t *testing.T) {
	p := startPowerTestbed(t, testbedOptions{}, planted.ResumeAfterPowerLoss.String(), "")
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
