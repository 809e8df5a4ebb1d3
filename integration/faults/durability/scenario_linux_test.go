//go:build processes

package durability

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// topology is the kind of cluster that a round runs on.
type topology string

const (
	reference    topology = "reference"
	sixProcesses topology = "six-processes"
)

// stopKind is how all nodes stop.
type stopKind string

const (
	cleanShutdown stopKind = "clean"
	killed        stopKind = "kill"
	powerLoss     stopKind = "power"
)

// fault is what happens to one node while all nodes are down.
type fault string

const (
	emptyDisk        fault = "empty"
	staleDisk        fault = "stale"
	missingTail      fault = "tail"
	missingDirectory fault = "directory"
	neverReturns     fault = "gone"
)

// The lengths of these lists are coprime, so 30 consecutive rounds cover each combination once.
var (
	topologies = []topology{reference, sixProcesses}
	stopKinds  = []stopKind{cleanShutdown, killed, powerLoss}
	faults     = []fault{emptyDisk, staleDisk, missingTail, missingDirectory, neverReturns}
)

// scenario is the enumerated part of a round. Nodes are indexes into Deployment.Nodes.
type scenario struct {
	seed     int
	topology topology
	stop     stopKind
	fault    fault
	victim   int
	order    []int // The order in which the nodes return.
}

// scenarioOf returns the scenario of a seed, counting from 1. Consecutive seeds enumerate all
// combinations: 30 seeds cover every stop and fault on both topologies, 180 also every victim, and
// 540 also every order on the reference cluster. Six processes have 720 orders.
func scenarioOf(seed int) scenario {
	kinds := len(topologies) * len(stopKinds) * len(faults)
	kind, lap := (seed-1)%kinds, (seed-1)/kinds
	s := scenario{seed: seed, topology: topologies[kind%len(topologies)], stop: stopKinds[kind%len(stopKinds)], fault: faults[kind%len(faults)]}
	nodes := 3
	if s.topology == sixProcesses {
		nodes = 6
	}
	// The offsets vary the victim and the order within a lap. In the first lap, every victim is a broker.
	s.victim = nodes - 1 - (lap+kind/10)%nodes
	offset := rand.New(rand.NewPCG(uint64(kind), uint64(s.victim))).IntN(720)
	s.order = permutation(nodes, offset+lap/nodes)
	return s
}

// permutation returns permutation number index, modulo n factorial, of the numbers below n.
func permutation(n, index int) []int {
	var order []int
	for i := range n {
		order = slices.Insert(order, index%(i+1), i)
		index /= i + 1
	}
	return order
}

// String returns the name of the round's subtest, which identifies nodes by their IDs.
func (s scenario) String() string {
	order := ""
	for _, node := range s.order {
		order += fmt.Sprint(node + 1)
	}
	return fmt.Sprintf("%d_%s_%s_%s-%d_order-%s", s.seed, s.topology, s.stop, s.fault, s.victim+1, order)
}

func TestSeedsEnumerateEveryCombination(t *testing.T) {
	for topology, want := range map[topology]int{reference: 3 * 5 * 3 * 6, sixProcesses: 3 * 5 * 6 * 720} {
		seen := map[string]bool{}
		for seed := 1; seed <= want*len(topologies); seed++ {
			if s := scenarioOf(seed); s.topology == topology {
				s.seed = 0
				seen[s.String()] = true
			}
		}
		if len(seen) != want {
			t.Errorf("%s: the seeds yield %d scenarios, want %d", topology, len(seen), want)
		}
	}
}
