// Package balancetest computes a lower bound on the bytes that any balancer must copy, for tests of the planner and of running clusters. It uses the
// planner's input types and none of its logic.
package balancetest

import (
	"cmp"
	"math"
	"slices"

	"kvorum/internal/balance"
)

// EndState is what the cluster must look like afterwards. Lost and draining brokers are always empty. A condition with a zero value is not required.
type EndState struct {
	// These are the fractions by which a broker may deviate from the average replica count, leader count, stored bytes and network traffic.
	Replicas, Leaders, Bytes, Traffic float64
	// A directory that is fuller than the fraction DiskThreshold must end at most at the fraction DiskTarget.
	DiskThreshold, DiskTarget float64
	// Racks requires each replica of a partition to be in a different rack. There must be enough racks for that.
	Racks bool
}

// LowerBound returns a number of bytes that every reassignment from c to the end state must copy. All sizes must be known, the rates too if Traffic is
// required, and each broker must have at most one directory. If no assignment satisfies the end state, the result is meaningless.
//
// The argument has three steps. First, each broker is considered alone: it must shed replicas of some total size and gain replicas of some total size.
// Second, each condition gives a minimum for those two sizes, and the broker needs at least the largest minimum. The minimums allow whatever makes them
// smaller: racks are ignored, the broker may pick any replicas, a fraction of a replica may move, and leadership changes are free. Third, replication
// factors do not change, so each shed replica is copied once and each gained replica is a copy. The bound is the larger of the two sums, or
// the minimum for several brokers together if that is larger still.
//
// The bound is loose if a few replicas carry most of the traffic, because it splits them. [TightLowerBound] does not.
func LowerBound(c balance.Cluster, end EndState) int64 {
	var shed, gained float64
	averages := averagesOf(c)
	for _, b := range c.Brokers {
		v := viewOf(c, b.ID)
		if leaves(b) {
			shed += v.bytes
			continue
		}
		out, in := v.minimums(averages, end)
		for _, d := range b.Dirs {
			if end.DiskThreshold > 0 && float64(d.Used) > end.DiskThreshold*float64(d.Capacity) {
				out = max(out, float64(d.Used)-end.DiskTarget*float64(d.Capacity))
			}
		}
		shed, gained = shed+out, gained+in
	}
	bound := max(shed, gained, groupMinimum(c, averages, end))
	if end.Traffic > 0 && averages.traffic > 0 {
		r := newRelaxation(c, averages, end)
		priced, _ := r.minimum(c.Partitions, make([]usage, len(r.brokers)), averages.bytes*float64(len(r.brokers)))
		bound = max(bound, priced)
	}
	return int64(bound)
}

// groupMinimum applies the traffic condition to the quietest broker, the two quietest brokers together, and so on. This is stronger than considering
// them one by one, because only one broker of a group can lead a partition.
func groupMinimum(c balance.Cluster, a averages, end EndState) (bytes float64) {
	if end.Traffic == 0 {
		return 0
	}
	load := map[int32]float64{}
	for _, p := range c.Partitions {
		load[p.Replicas[0]] += asLeader(p)
		for _, id := range p.Replicas[1:] {
			load[id] += asFollower(p)
		}
	}
	brokers := slices.DeleteFunc(slices.Clone(c.Brokers), leaves)
	slices.SortStableFunc(brokers, func(x, y balance.Broker) int { return cmp.Compare(load[x.ID], load[y.ID]) })
	group := map[int32]bool{}
	for _, b := range brokers {
		group[b.ID] = true
		need := float64(len(group)) * a.traffic * (1 - end.Traffic)
		var outside []item
		for _, p := range c.Partitions {
			inside := len(slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !group[id] }))
			for n := range min(len(p.Replicas), len(group)) {
				replica := item{float64(p.Bytes), asFollower(p)}
				if n == 0 {
					replica.value = asLeader(p) // the group's first replica may bring the leadership
				}
				if n < inside {
					need -= replica.value
				} else {
					outside = append(outside, replica)
				}
			}
		}
		bytes = max(bytes, cheapest(outside, need))
	}
	return bytes
}

func leaves(b balance.Broker) bool { return b.Draining || b.State == balance.Lost }

// averages is the load per broker that remains in the cluster.
type averages struct{ replicas, bytes, traffic float64 }

func averagesOf(c balance.Cluster) (a averages) {
	var brokers float64
	for _, b := range c.Brokers {
		if !leaves(b) {
			brokers++
		}
	}
	for _, p := range c.Partitions {
		n := float64(len(p.Replicas))
		a.replicas += n / brokers
		a.bytes += n * float64(p.Bytes) / brokers
		a.traffic += (asLeader(p) + (n-1)*asFollower(p)) / brokers
	}
	return a
}

// asLeader returns the traffic of a partition's leader: produced records in, and replicated and consumed records out.
func asLeader(p balance.Partition) float64 {
	return float64(int64(len(p.Replicas))*p.ProduceRate + p.FetchRate)
}

func asFollower(p balance.Partition) float64 { return float64(p.ProduceRate) }

// view divides the partitions into the ones that a broker holds and the others.
type view struct {
	held, others []balance.Partition
	bytes        float64
}

func viewOf(c balance.Cluster, broker int32) (v view) {
	for _, p := range c.Partitions {
		if slices.Contains(p.Replicas, broker) {
			v.held, v.bytes = append(v.held, p), v.bytes+float64(p.Bytes)
		} else {
			v.others = append(v.others, p)
		}
	}
	return v
}

// minimums returns the bytes that the broker must shed and gain to come close enough to the averages.
func (v view) minimums(a averages, end EndState) (out, in float64) {
	if n, one := float64(len(v.held)), func(balance.Partition) float64 { return 1 }; end.Replicas > 0 {
		least, most := permittedCounts(a.replicas, end.Replicas)
		out, in = cheapest(items(v.held, one), n-most), cheapest(items(v.others, one), least-n)
	}
	if end.Bytes > 0 {
		out, in = max(out, v.bytes-a.bytes*(1+end.Bytes)), max(in, a.bytes*(1-end.Bytes)-v.bytes)
	}
	if end.Traffic > 0 {
		// Without copying, the broker has the least traffic if it leads nothing, and the most if it leads everything that it holds.
		out = max(out, cheapest(items(v.held, asFollower), sum(v.held, asFollower)-a.traffic*(1+end.Traffic)))
		in = max(in, cheapest(items(v.others, asLeader), a.traffic*(1-end.Traffic)-sum(v.held, asLeader)))
	}
	return out, in
}

// permittedCounts returns the smallest and the largest whole number within the tolerance of the average.
func permittedCounts(average, tolerance float64) (least, most float64) {
	const rounding = 1e-9
	return math.Ceil(average*(1-tolerance) - rounding), math.Floor(average*(1+tolerance) + rounding)
}

func sum(all []balance.Partition, value func(balance.Partition) float64) (total float64) {
	for _, p := range all {
		total += value(p)
	}
	return total
}

// item is a replica that can be moved, with what it contributes to a condition.
type item struct{ bytes, value float64 }

func items(all []balance.Partition, value func(balance.Partition) float64) []item {
	list := make([]item, len(all))
	for i, p := range all {
		list[i] = item{float64(p.Bytes), value(p)}
	}
	return list
}

// cheapest returns the least total size of items whose values add up to need. This is the fractional knapsack problem, for which taking the items in
// the order of bytes per value is optimal. It reorders the items.
func cheapest(all []item, need float64) (bytes float64) {
	all = slices.DeleteFunc(all, func(i item) bool { return i.value <= 0 })
	slices.SortFunc(all, func(a, b item) int { return cmp.Compare(a.bytes/a.value, b.bytes/b.value) })
	for _, i := range all {
		if need <= 0 {
			break
		}
		bytes += i.bytes * min(1, need/i.value)
		need -= i.value
	}
	return bytes
}
