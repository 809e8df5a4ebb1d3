package balance_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/balance"
)

// anyCluster generates a cluster in which anything may be wrong.
func anyCluster(t *rapid.T) balance.Cluster {
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	troubled := rapid.Bool().Draw(t, "troubled")
	rarely := func() bool { return troubled && random.IntN(8) == 0 }
	c := balance.Cluster{Brokers: brokers(rapid.IntRange(1, 9).Draw(t, "brokers"))}
	racks, occupied := rapid.IntRange(1, 4).Draw(t, "racks"), rapid.IntRange(1, len(c.Brokers)).Draw(t, "occupied brokers")
	for i := range c.Brokers {
		b := &c.Brokers[i]
		b.Rack, b.Draining, b.Cordoned = fmt.Sprint(random.IntN(racks)), rarely(), rarely()
		if rarely() {
			b.State = balance.Down + balance.BrokerState(random.IntN(2))
		}
	}
	for topic := range rapid.IntRange(1, 8).Draw(t, "topics") {
		factor, size, rate, excluded := 1+random.IntN(min(occupied, 6)), mib<<random.IntN(12), mib<<random.IntN(8), rarely()
		var leaderRacks []string
		if rarely() {
			leaderRacks = []string{fmt.Sprint(random.IntN(racks))}
		}
		for i := range 1 + random.IntN(16) {
			p := balance.Partition{Topic: fmt.Sprint("t", topic), Index: int32(i), Leader: -1, Frozen: rarely(), Excluded: excluded, LeaderRacks: leaderRacks,
				Bytes: random.Int64N(size), ProduceRate: random.Int64N(rate), FetchRate: random.Int64N(rate)}
			for _, b := range random.Perm(occupied)[:factor] {
				if p.Replicas = append(p.Replicas, int32(b+1)); c.Brokers[b].State == balance.Live && !rarely() {
					p.ISR = append(p.ISR, int32(b+1))
					p.Leader = p.ISR[0]
				}
			}
			c.Partitions = append(c.Partitions, p)
		}
	}
	for _, b := range c.Brokers {
		if troubled && random.IntN(3) == 0 {
			setDisk(c, b.ID, 0.5+random.Float64()/2)
		}
	}
	return c
}

// racksOf returns the number of racks with a replica on a broker that is not lost.
func racksOf(c balance.Cluster, replicas []int32) int {
	racks := map[string]bool{}
	for _, id := range replicas {
		if b := c.Brokers[id-1]; b.State != balance.Lost {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}

// rackLeaves reports whether all brokers of a rack are draining or lost.
func rackLeaves(c balance.Cluster, rack string) bool {
	return !slices.ContainsFunc(c.Brokers, func(b balance.Broker) bool { return b.Rack == rack && !b.Draining && b.State != balance.Lost })
}

// unsafeBecause returns the rule that a move violates, or "".
func unsafeBecause(c balance.Cluster, p balance.Partition, m balance.Move) string {
	added, removed := without(m.To, m.From), without(m.From, m.To)
	some := func(ids []int32, is func(balance.Broker) bool) bool {
		return slices.ContainsFunc(ids, func(id int32) bool { return is(c.Brokers[id-1]) })
	}
	stays := func(b balance.Broker) bool { return !b.Draining && b.State != balance.Lost }
	lasting := slices.DeleteFunc(slices.Clone(m.From), func(id int32) bool { return rackLeaves(c, c.Brokers[id-1].Rack) })
	switch {
	case !slices.Equal(m.From, p.Replicas) || slices.Equal(m.From, m.To) || m.Reason == "" || m.Bytes != int64(len(added))*p.Bytes:
		return "it is described wrongly"
	case len(m.To) != len(m.From) || len(slices.Compact(slices.Sorted(slices.Values(m.To)))) != len(m.To):
		return "it changes the replication factor" // otherwise the ISR cannot shrink, because each added replica joins it
	case p.Frozen || p.Leader < 0:
		return "the partition is frozen or has no source"
	case p.Excluded && (len(removed) == 0 || some(removed, stays)):
		return "the topic is excluded"
	case some(added, func(b balance.Broker) bool { return b.State != balance.Live || b.Draining || b.Cordoned }):
		return "the destination may not receive replicas"
	case some(removed, func(b balance.Broker) bool { return b.State == balance.Down && !b.Draining }):
		return "it takes a replica from a broker that is expected back"
	case racksOf(c, m.To) < racksOf(c, lasting):
		return "it reduces the number of racks"
	case m.To[0] != m.From[0] && !slices.Contains(p.ISR, m.To[0]) && !slices.Contains(added, m.To[0]):
		return "the preferred leader is out of sync"
	}
	return ""
}

func TestMovesAreSafe(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := anyCluster(t)
		at, seen := indexOf(c), map[key]bool{}
		arriving, mandatory := map[int32]int64{}, map[int32]bool{}
		for _, m := range balance.Plan(c, balance.Options{}).Moves {
			k := key{m.Topic, m.Partition}
			p := c.Partitions[at[k]]
			if why := unsafeBecause(c, p, m); why != "" || seen[k] {
				t.Fatalf("move %+v of %+v is repeated or unsafe: %s", m, p, why)
			}
			seen[k] = true
			for _, id := range without(m.To, m.From) {
				arriving[id] += p.Bytes
				mandatory[id] = mandatory[id] || m.Goal == balance.ReplicationFactor || m.Goal == balance.Drain
			}
		}
		for _, b := range c.Brokers {
			limit := map[bool]float64{false: 0.8, true: 0.9}[mandatory[b.ID]]
			if bytes := arriving[b.ID]; bytes > 0 && len(b.Dirs) > 0 && b.Dirs[0].Capacity > 0 &&
				float64(b.Dirs[0].Used+bytes) > limit*float64(b.Dirs[0].Capacity)+1 {
				t.Fatalf("broker %d receives %d bytes in %+v", b.ID, bytes, b.Dirs[0])
			}
		}
	})
}

// TestPlanIsDeterministic also checks that Plan does not modify its input.
func TestPlanIsDeterministic(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := anyCluster(t)
		input, first := fmt.Sprint(c), balance.Plan(c, balance.Options{})
		if fmt.Sprint(c) != input {
			t.Fatal("Plan modified its input")
		}
		slices.Reverse(c.Brokers)
		slices.Reverse(c.Partitions)
		if second := balance.Plan(c, balance.Options{}); !reflect.DeepEqual(first, second) {
			t.Fatalf("got %+v, and then %+v", first, second)
		}
	})
}

// TestPlanConverges checks that a plan is followed by an empty one unless it is staged, and that stages end.
func TestPlanConverges(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := anyCluster(t)
		r := balance.Plan(c, balance.Options{})
		for stage := 1; len(r.Moves) > 0; stage++ {
			c = execute(c, r.Moves)
			next := balance.Plan(c, balance.Options{})
			if !slices.Equal(next.Before, r.After) {
				t.Fatalf("predicted loads %+v, got %+v", r.After, next.Before)
			}
			if len(next.Moves) > 0 && (!r.Staged || stage == 20) {
				t.Fatalf("plan %d (staged: %t) is followed by %+v", stage, r.Staged, next.Moves)
			}
			r = next
		}
	})
}

// TestViolationsAreReported checks that each replica that remains on a lost or draining broker is counted in a finding.
func TestViolationsAreReported(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := anyCluster(t)
		r, stranded := balance.Plan(c, balance.Options{}), 0
		for _, p := range execute(c, r.Moves).Partitions {
			for _, id := range p.Replicas {
				if b := c.Brokers[id-1]; !p.Frozen && (b.Draining || b.State == balance.Lost) {
					stranded++
				}
			}
		}
		for _, f := range r.Violations {
			if f.Goal == balance.Drain || f.Goal == balance.ReplicationFactor {
				stranded -= f.Partitions
			}
		}
		if stranded != 0 {
			t.Fatalf("findings %+v miss %d replicas", r.Violations, stranded)
		}
	})
}

// TestLowerGoalsKeepHigherGoals plans for the first goals only, and then for all. The second plan must not cause a finding for one of the first goals.
func TestLowerGoalsKeepHigherGoals(t *testing.T) {
	t.Parallel()
	goals := []balance.Goal{balance.RackPlacement, balance.ReplicationFactor, balance.Drain, balance.DiskUsage, balance.ReplicaCount, balance.LeaderRacks,
		balance.LeaderCount}
	rapid.Check(t, func(t *rapid.T) {
		c, higher := anyCluster(t), balance.Options{Goals: goals[:rapid.IntRange(3, len(goals)).Draw(t, "goals")]}
		first := balance.Plan(c, higher)
		if c = execute(c, first.Moves); len(first.Violations) > 0 || first.Staged {
			return
		}
		if r := balance.Plan(execute(c, balance.Plan(c, balance.Options{}).Moves), higher); len(r.Moves)+len(r.Violations) > 0 {
			t.Fatalf("the higher goals need %+v and report %+v", r.Moves, r.Violations)
		}
	})
}

// sentBack returns a move that adds a replica to a broker that the partition has left.
func sentBack(moves []balance.Move, left map[key][]int32) (balance.Move, bool) {
	for _, m := range moves {
		if added := without(m.To, m.From); len(without(added, left[key{m.Topic, m.Partition}])) < len(added) {
			return m, true
		}
	}
	return balance.Move{}, false
}

// executeSome executes a random subset of the moves, and records in left the brokers that partitions leave.
func executeSome(c balance.Cluster, moves []balance.Move, random *rand.Rand, left map[key][]int32) balance.Cluster {
	fraction := random.Float64()
	moves = slices.DeleteFunc(slices.Clone(moves), func(balance.Move) bool { return random.Float64() > fraction })
	recordDepartures(moves, left)
	return execute(c, moves)
}

func recordDepartures(moves []balance.Move, left map[key][]int32) {
	for _, m := range moves {
		k := key{m.Topic, m.Partition}
		left[k] = append(left[k], without(m.From, m.To)...)
	}
}

func TestFormerBrokersAreAvoided(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c, left := anyCluster(t), map[key][]int32{}
		c = executeSome(c, balance.Plan(c, balance.Options{}).Moves, rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "subset"), 0)), left)
		for i := range c.Partitions {
			p := &c.Partitions[i]
			p.Former = left[key{p.Topic, p.Index}]
		}
		optional := slices.DeleteFunc(balance.Plan(c, balance.Options{}).Moves, func(m balance.Move) bool {
			return m.Goal == balance.RackPlacement || m.Goal == balance.ReplicationFactor || m.Goal == balance.Drain
		})
		if m, found := sentBack(optional, left); found {
			t.Fatalf("%+v returns to a former broker", m)
		}
	})
}

// TestExactCounts checks that replica counts differ by at most one, as do leader counts if all partitions have one replication factor.
func TestExactCounts(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := balance.Cluster{Brokers: brokers(rapid.IntRange(1, 9).Draw(t, "brokers"))}
		ids := []int32{1, 2, 3, 4, 5, 6, 7, 8, 9}[:rapid.IntRange(1, len(c.Brokers)).Draw(t, "occupied brokers")]
		factor := rapid.IntRange(1, len(ids)).Draw(t, "replication factor")
		for i := range rapid.IntRange(1, 60).Draw(t, "partitions") {
			c.Partitions = append(c.Partitions, partition("t", i, rapid.Permutation(ids).Draw(t, "replicas")[:factor]...))
		}
		after := balance.Plan(c, balance.Options{ExactCounts: true}).After
		for _, a := range after {
			for _, b := range after {
				if a.Replicas > b.Replicas+1 || a.Leaders > b.Leaders+1 {
					t.Fatalf("got loads %+v", after)
				}
			}
		}
	})
}

func TestPartitionsSpanAllPossibleRacks(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c, ids := balance.Cluster{Brokers: brokers(6)}, []int32{1, 2, 3, 4, 5, 6}
		for i := range c.Brokers {
			c.Brokers[i].Rack = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "rack")
		}
		for i := range rapid.IntRange(1, 40).Draw(t, "partitions") {
			c.Partitions = append(c.Partitions, partition("t", i, rapid.Permutation(ids).Draw(t, "replicas")[:rapid.IntRange(1, 4).Draw(t, "factor")]...))
		}
		for _, p := range execute(c, balance.Plan(c, balance.Options{}).Moves).Partitions {
			if got, want := racksOf(c, p.Replicas), min(len(p.Replicas), racksOf(c, ids)); got != want {
				t.Fatalf("replicas %v span %d racks of %+v, want %d", p.Replicas, got, c.Brokers, want)
			}
		}
	})
}

// TestReplicaBytes checks that no further move would improve the balance by more than 5 % of the average.
func TestReplicaBytes(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c, total := balance.Cluster{Brokers: brokers(4)}, int64(0)
		for i := range rapid.IntRange(1, 40).Draw(t, "partitions") {
			p := partition("t", i, rapid.Permutation([]int32{1, 2, 3, 4}).Draw(t, "replicas")[:2]...)
			p.Bytes = rapid.Int64Range(0, 1000).Draw(t, "bytes")
			c.Partitions, total = append(c.Partitions, p), total+2*p.Bytes
		}
		r := balance.Plan(c, balance.Options{Goals: []balance.Goal{balance.ReplicaBytes}})
		for _, p := range execute(c, r.Moves).Partitions {
			for _, from := range p.Replicas {
				for _, to := range r.After {
					if !slices.Contains(p.Replicas, to.Broker) && p.Bytes > 0 && r.After[from-1].Bytes > to.Bytes+p.Bytes+total/4/20 {
						t.Fatalf("loads are %+v, but moving %d bytes from broker %d to %d would improve them", r.After, p.Bytes, from, to.Broker)
					}
				}
			}
		}
	})
}
