//go:build linux

package failover

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/network"
	"kvorum/internal/testtier"
)

// TestRandomMachineFaults injects random faults, and checks that the cluster recovers by itself and loses nothing. Each round has its own cluster and
// seed, so KVORUM_SEED=N KVORUM_ROUNDS=1 repeats the faults of the subtest seed-N.
func TestRandomMachineFaults(t *testing.T) {
	testtier.Soak(t)
	first, rounds, topologies := cluster.EnvInt(t, "KVORUM_SEED", 1), cluster.EnvInt(t, "KVORUM_ROUNDS", 200), selectedTopologies(t)
	testbeds := newPool(t, 3)
	var records atomic.Int64
	for seed := first; seed < first+rounds; seed++ {
		testbeds.run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			random, topology := rand.New(rand.NewPCG(uint64(seed), 1)), topologies[seed%len(topologies)]
			b := startTestbed(t, kvorum, topology)
			t.Logf("topology: %s", topology)
			b.playRound(random, append(selectedFaults(t, topology), linkFaults(random)...))
			b.awaitRecovery()
			records.Add(int64(b.checkHistory()))
		})
	}
	testbeds.wait()
	t.Logf("%d records acknowledged in %d rounds", records.Load(), rounds)
}

// playRound injects one fault, or two in sequence. The second fault starts while the cluster is still recovering from the first. A fault can end
// before, during or after the failover.
func (b *testbed) playRound(random *rand.Rand, choices []fault) {
	for i := range 1 + random.IntN(2) {
		if i > 0 {
			time.Sleep(between(random, 0, 3*time.Second))
		}
		f := choices[random.IntN(len(choices))]
		at, length := b.chooseTarget(f.active, random.IntN(2*replicas)), between(random, 500*time.Millisecond, f.goal+3*time.Second)
		b.t.Logf("%s on broker %d for %s, with active controller %d", f.name, at.broker.id, seconds(length), at.controller.id)
		b.inject(f, at)
		time.Sleep(length)
		b.repair()
	}
}

// linkFaults returns the flapping and one-way faults, which have no row in the failover table.
func linkFaults(random *rand.Rand) []fault {
	all := []fault{
		{name: "flap-machine", inject: flapping(random, isolate)},
		{name: "flap-link", inject: flapping(random, cutFollower)},
		{name: "drop-outgoing", inject: func(b *testbed, at target) { b.network.CutLinks(links(at.victims, b.machines)...) }},
		{name: "drop-incoming", inject: func(b *testbed, at target) { b.network.CutLinks(links(b.machines, at.victims)...) }},
		{name: "drop-to-follower", inject: func(b *testbed, at target) { b.network.Cut(at.broker.host, at.follower.host) }},
		{name: "lossy-outgoing", inject: func(b *testbed, at target) { b.impair(network.Impairment{Loss: 0.3}, links(at.victims, b.machines)) }},
	}
	for i := range all {
		all[i].active, all[i].goal = random.IntN(2) == 0, 2*time.Second
	}
	return all
}

// flapping returns a fault that cuts and heals links several times, and leaves them cut.
func flapping(random *rand.Rand, cut func(*testbed, target)) func(*testbed, target) {
	return func(b *testbed, at target) {
		for range 2 + random.IntN(3) {
			cut(b, at)
			time.Sleep(between(random, 200*time.Millisecond, 2500*time.Millisecond))
			b.repair()
			time.Sleep(between(random, 100*time.Millisecond, 1500*time.Millisecond))
			b.note("cutting again")
		}
		cut(b, at)
	}
}

func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(random.Int64N(int64(high-low)))
}
