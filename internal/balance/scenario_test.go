package balance_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/balance"
	"kvorum/internal/balance/balancetest"
)

// scenario is an event that disturbs a balanced cluster.
type scenario struct {
	name    string
	brokers int
	disturb func(c *balance.Cluster)
	end     balancetest.EndState
}

// maxOverBound is the most that a plan may copy, relative to the lower bound.
const maxOverBound = 1.2

var scenarios = []scenario{
	{"grow from 3 to 6 brokers", 3, func(c *balance.Cluster) { c.Brokers = append(c.Brokers, likeFirstThree(*c)...) },
		balancetest.EndState{Replicas: 0.1, Bytes: 0.1, Traffic: 0.1}},
	{"lose a broker", 6, func(c *balance.Cluster) { lose(c, 2) }, balancetest.EndState{}},
	{"fill a disk", 6, func(c *balance.Cluster) { setDisk(*c, 2, 0.95) }, balancetest.EndState{DiskThreshold: 0.8, DiskTarget: 0.75}},
	{"add a hot topic", 6, addHotTopic, balancetest.EndState{Replicas: 0.1, Leaders: 0.1, Traffic: 0.1}},
}

func likeFirstThree(c balance.Cluster) (more []balance.Broker) {
	for _, b := range c.Brokers[:3] {
		more = append(more, balance.Broker{ID: b.ID + 3, Rack: b.Rack})
	}
	return more
}

// lose marks a broker as lost and elects other leaders for its partitions.
func lose(c *balance.Cluster, id int32) {
	c.Brokers[id-1].State = balance.Lost
	for i := range c.Partitions {
		p := &c.Partitions[i]
		p.ISR = without(p.ISR, []int32{id})
		p.Leader = p.ISR[0]
	}
}

// addHotTopic adds a topic on the first three brokers that has ten times the traffic of all other topics.
func addHotTopic(c *balance.Cluster) {
	const partitions = 24
	var rate int64
	for _, p := range c.Partitions {
		rate += p.ProduceRate
	}
	c.Partitions = append(c.Partitions, withRates(striped("hot", partitions, 3), 10*rate/partitions)...)
}

// scenarioPlans holds the plans that every test of a disturbed cluster needs.
type scenarioPlans struct {
	initial []balance.Move // balances the cluster before the disturbance
	first   balance.Result // responds to the disturbance
}

// knownPlans has the plans by subtest name and seed. Plan is deterministic and slow, so the tests share its results. It needs no lock, because the callers
// of eachScenario do not run in parallel, and each subtest has its own inner map.
var knownPlans = map[string]map[uint64]*scenarioPlans{}

// eachScenario runs the test on each disturbed cluster, with and without racks, with uniform and skewed sizes, and with several seeds. The test receives the
// cluster's plan, and must not modify it.
func eachScenario(t *testing.T, test func(t *testing.T, s scenario, c balance.Cluster, r balance.Result, random *rand.Rand)) {
	for _, s := range scenarios {
		for _, racks := range [][]string{nil, {"a", "b", "c"}} {
			for _, skew := range []float64{0, 1.5} {
				name := fmt.Sprintf("%s/%d racks/skew %v", s.name, len(racks), skew)
				if knownPlans[name] == nil {
					knownPlans[name] = map[uint64]*scenarioPlans{}
				}
				bySeed := knownPlans[name]
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					for seed := range uint64(5) {
						random := rand.New(rand.NewPCG(seed, 0))
						c := balance.Cluster{Brokers: brokers(s.brokers, racks...), Partitions: workload(random, 20, 12, s.brokers, skew)}
						plans, known := bySeed[seed]
						if !known {
							plans = &scenarioPlans{initial: balance.Plan(c, balance.Options{}).Moves}
						}
						c = execute(c, plans.initial)
						s.disturb(&c)
						if !known {
							plans.first = balance.Plan(c, balance.Options{})
							bySeed[seed] = plans
						}
						test(t, s, c, plans.first, random)
					}
				})
			}
		}
	}
}

// TestScenariosConverge checks that one plan brings each scenario within the tolerance, and copies little more than the lower bound.
func TestScenariosConverge(t *testing.T) {
	eachScenario(t, func(t *testing.T, s scenario, c balance.Cluster, r balance.Result, _ *rand.Rand) {
		if bytes, bound := copied(r.Moves), balancetest.LowerBound(c, s.end); bytes < bound || float64(bytes) > maxOverBound*float64(bound) {
			t.Errorf("the plan copies %d MiB, and the lower bound is %d MiB", bytes/mib, bound/mib)
		}
		if next := balance.Plan(execute(c, r.Moves), balance.Options{}); len(next.Moves) > 0 {
			t.Errorf("the next plan has moves: %+v", next.Moves)
		}
		measures := map[string]func(balance.Load) int64{"leaders": leadersOf, "replicas": replicasOf, "traffic": trafficOf}
		switch {
		case s.end.Bytes > 0:
			measures["bytes"] = bytesOf
		case s.end.DiskThreshold > 0:
			delete(measures, "replicas") // the full disk has no space for its share
		case c.Brokers[1].State == balance.Lost && c.Brokers[1].Rack != "":
			measures = map[string]func(balance.Load) int64{"leaders": leadersOf} // the rack's other broker must hold every partition
		}
		for name, value := range measures {
			if d := deviation(r.After, value); d > 0.1+1e-9 {
				t.Errorf("%s deviate by %.1f %%: %+v", name, 100*d, r.After)
			}
		}
	})
}

// TestFewHotPartitions adds six partitions with many consumers to three of six brokers. The cheapest even assignment moves one leader to each other broker.
func TestFewHotPartitions(t *testing.T) {
	for seed := range uint64(20) {
		random, c := rand.New(rand.NewPCG(seed, 0)), balance.Cluster{Brokers: brokers(6)}
		for i := range 120 {
			ids := random.Perm(6)
			c.Partitions = append(c.Partitions, partition("idle", i, int32(ids[0]+1), int32(ids[1]+1), int32(ids[2]+1)))
		}
		c = execute(c, balance.Plan(c, balance.Options{ExactCounts: true}).Moves)
		for _, p := range striped("hot", 6, 3) {
			p.ProduceRate, p.FetchRate = mib, 30*mib
			c.Partitions = append(c.Partitions, p)
		}
		if r := balance.Plan(jitter(c, random, 0.02), balance.Options{}); copied(r.Moves) != 3*gib || len(r.Violations) > 0 {
			t.Errorf("seed %d: got %+v", seed, r)
		}
	}
}

// TestLargeHotPartitionsAreEvenedOut has hot partitions that are so large that no single exchange reaches the tolerance.
func TestLargeHotPartitionsAreEvenedOut(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(6), Partitions: workload(rand.New(rand.NewPCG(0, 0)), 20, 12, 6, 0)}
	c.Partitions = append(c.Partitions, withRates(striped("hot", 6, 3), 40*c.Partitions[0].ProduceRate)...)
	if r := balance.Plan(c, balance.Options{}); copied(r.Moves) > 6*gib || deviation(r.After, trafficOf) > 0.1 {
		t.Errorf("copied %d GiB, and got loads %+v", copied(r.Moves)/gib, r.After)
	}
}

// TestPartialPlansAreNotReversed executes random parts of successive plans, without telling the planner where the replicas came from.
func TestPartialPlansAreNotReversed(t *testing.T) {
	eachScenario(t, func(t *testing.T, _ scenario, c balance.Cluster, r balance.Result, random *rand.Rand) {
		left, moves := map[key][]int32{}, r.Moves
		for plans := 1; plans < 6 && len(moves) > 0; plans++ { // an empty plan changes nothing, so all later plans are empty too
			c = executeSome(c, moves, random, left)
			moves = balance.Plan(c, balance.Options{}).Moves
			if m, found := sentBack(moves, left); found {
				t.Fatalf("%+v sends a replica back", m)
			}
		}
	})
}

// TestNoiseAndGrowthCauseNoMoves follows each scenario's plan with rates that fluctuate by 5 % and partitions that grow by 4 % in all.
func TestNoiseAndGrowthCauseNoMoves(t *testing.T) {
	eachScenario(t, func(t *testing.T, _ scenario, c balance.Cluster, r balance.Result, random *rand.Rand) {
		c = execute(c, r.Moves)
		for range 20 {
			grow(c, 0.002)
			if moves := balance.Plan(jitter(c, random, 0.05), balance.Options{}).Moves; len(moves) > 0 {
				t.Fatalf("got moves %+v", moves)
			}
		}
	})
}

// TestFullDisksDoNotTradeReplicas lets all disks grow past the threshold, starting with one that is much fuller than the others.
func TestFullDisksDoNotTradeReplicas(t *testing.T) {
	c := balance.Cluster{Brokers: brokers(6), Partitions: workload(rand.New(rand.NewPCG(1, 0)), 20, 12, 6, 0)}
	for _, b := range c.Brokers {
		setDisk(c, b.ID, 0.65)
	}
	setDisk(c, 1, 0.9)
	left := map[key][]int32{}
	for range 60 {
		moves := balance.Plan(c, balance.Options{}).Moves
		if m, found := sentBack(moves, left); found {
			t.Fatalf("%+v sends a replica back", m)
		}
		recordDepartures(moves, left)
		c = execute(c, moves)
		grow(c, 0.005)
	}
	if r := balance.Plan(c, balance.Options{}); len(left) == 0 || len(r.Moves) > 0 || r.Violations[0].Kind != balance.NoDiskSpace {
		t.Errorf("moved %d partitions, and got %+v once all disks were full", len(left), r)
	}
}

// jitter returns the cluster with each rate changed by up to the fraction.
func jitter(c balance.Cluster, random *rand.Rand, fraction float64) balance.Cluster {
	c.Partitions = slices.Clone(c.Partitions)
	for i := range c.Partitions {
		p, factor := &c.Partitions[i], 1+fraction*(2*random.Float64()-1)
		p.ProduceRate, p.FetchRate = int64(factor*float64(p.ProduceRate)), int64(factor*float64(p.FetchRate))
	}
	return c
}

// grow enlarges each partition by the fraction.
func grow(c balance.Cluster, fraction float64) {
	for i := range c.Partitions {
		p := &c.Partitions[i]
		more := int64(fraction * float64(p.Bytes))
		p.Bytes += more
		for _, id := range p.Replicas {
			if dirs := c.Brokers[id-1].Dirs; len(dirs) > 0 {
				dirs[0].Used += more
			}
		}
	}
}
