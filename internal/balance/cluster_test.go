package balance_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"kvorum/internal/balance"
)

const (
	mib = int64(1) << 20
	gib = int64(1) << 30
)

// brokers returns live brokers with the IDs 1 to n. They take turns in the racks, of which there may be none.
func brokers(n int, racks ...string) []balance.Broker {
	all := make([]balance.Broker, n)
	for i := range all {
		if all[i].ID = int32(i + 1); len(racks) > 0 {
			all[i].Rack = racks[i%len(racks)]
		}
	}
	return all
}

// partition returns a healthy, idle partition of 1 GiB.
func partition(topic string, index int, replicas ...int32) balance.Partition {
	return balance.Partition{Topic: topic, Index: int32(index), Replicas: replicas, ISR: replicas, Leader: replicas[0], Bytes: gib}
}

// striped returns the partitions of a topic with three replicas each, placed evenly on the brokers 1 to n.
func striped(topic string, partitions, n int) []balance.Partition {
	all := make([]balance.Partition, partitions)
	for i := range all {
		shift := i / n % max(n/3, 1) * 3 // varies the followers, and keeps them in different racks if three racks take turns
		if shift+2 >= n {
			shift = 0
		}
		all[i] = partition(topic, i, int32(i%n+1), int32((i+shift+1)%n+1), int32((i+shift+2)%n+1))
	}
	return all
}

// workload returns topics of equal length on the brokers 1 to n. With skew, the sizes of topics are log-normal, and partitions differ by up to 20 % from
// their topic. Rates are proportional to sizes, as they are with a common retention time.
func workload(random *rand.Rand, topics, partitions, n int, skew float64) (all []balance.Partition) {
	for t := range topics {
		scale := math.Exp(skew * random.NormFloat64())
		for _, p := range striped(fmt.Sprintf("topic-%05d", t), partitions, n) {
			p.Bytes = int64(float64(gib) * scale * (1 + min(skew, 0.2)*(2*random.Float64()-1)))
			p.ProduceRate, p.FetchRate = p.Bytes>>12, p.Bytes>>12
			all = append(all, p)
		}
	}
	return all
}

func withRates(all []balance.Partition, rate int64) []balance.Partition {
	for i := range all {
		all[i].ProduceRate, all[i].FetchRate = rate, rate
	}
	return all
}

// setDisk gives a broker one directory that its replicas fill to the fraction.
func setDisk(c balance.Cluster, id int32, fraction float64) {
	var used int64
	for _, p := range c.Partitions {
		if slices.Contains(p.Replicas, id) {
			used += p.Bytes
		}
	}
	c.Brokers[id-1].Dirs = []balance.Dir{{Path: "/data", Capacity: int64(float64(used) / fraction), Used: used}}
}

type key struct {
	topic string
	index int32
}

func indexOf(c balance.Cluster) map[key]int {
	at := make(map[key]int, len(c.Partitions))
	for i, p := range c.Partitions {
		at[key{p.Topic, p.Index}] = i
	}
	return at
}

func without(list, other []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(other, id) })
}

// execute returns the cluster after the moves have completed. The brokers must have the IDs 1 to n and at most one directory each.
func execute(c balance.Cluster, moves []balance.Move) balance.Cluster {
	c.Brokers, c.Partitions = slices.Clone(c.Brokers), slices.Clone(c.Partitions)
	use := func(ids []int32, bytes int64) {
		for _, id := range ids {
			if b := &c.Brokers[id-1]; len(b.Dirs) > 0 {
				b.Dirs = slices.Clone(b.Dirs)
				b.Dirs[0].Used += bytes
			}
		}
	}
	at := indexOf(c)
	for _, m := range moves {
		p := &c.Partitions[at[key{m.Topic, m.Partition}]]
		added, removed := without(m.To, m.From), without(m.From, m.To)
		use(added, p.Bytes)
		use(removed, -p.Bytes)
		p.Replicas, p.ISR, p.Failed = m.To, append(without(p.ISR, removed), added...), without(p.Failed, removed)
		if i := slices.IndexFunc(m.To, func(id int32) bool { return slices.Contains(p.ISR, id) && c.Brokers[id-1].State == balance.Live }); i >= 0 {
			p.Leader = m.To[i]
		}
	}
	return c
}

func copied(moves []balance.Move) (bytes int64) {
	for _, m := range moves {
		bytes += m.Bytes
	}
	return bytes
}

// deviation returns the largest relative deviation from the average among the brokers that have replicas.
func deviation(loads []balance.Load, value func(balance.Load) int64) (worst float64) {
	loads = slices.DeleteFunc(slices.Clone(loads), func(l balance.Load) bool { return l.Replicas == 0 })
	var average float64
	for _, l := range loads {
		average += float64(value(l)) / float64(len(loads))
	}
	for _, l := range loads {
		worst = max(worst, math.Abs(float64(value(l))/average-1))
	}
	return worst
}

func replicasOf(l balance.Load) int64 { return int64(l.Replicas) }
func leadersOf(l balance.Load) int64  { return int64(l.Leaders) }
func bytesOf(l balance.Load) int64    { return l.Bytes }
func trafficOf(l balance.Load) int64  { return l.Traffic }
