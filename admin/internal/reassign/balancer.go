package reassign

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/admin/internal/topicpart"
)

// assignment is a partition that is being balanced.
type assignment struct {
	topic     string
	partition int32
	replicas  []int32
	isr       []int32
	bytes     int64 // size of the largest replica, or -1 if unknown
}

func (p *assignment) weight() int64 { return p.bytes }

func unitWeight(*assignment) int64 { return 1 }

// inRacks returns the number of racks that the partition would span if broker b replaced the i-th replica.
func (p *assignment) inRacks(i int, b int32, racks map[int32]string) int {
	found := []string{racks[b]}
	for j, r := range p.replicas {
		if j != i && !slices.Contains(found, racks[r]) {
			found = append(found, racks[r])
		}
	}
	return len(found)
}

// sortBySize sorts the partitions by descending size and returns the imbalance that is not worth a reassignment: 5% of the average bytes per broker.
func sortBySize(all []*assignment, brokers int) (slack int64, err error) {
	total := int64(0)
	for _, p := range all {
		if p.bytes < 0 {
			return 0, fmt.Errorf("the size of %s-%d is unknown because none of its brokers (%s) reported it: start those brokers, or balance by replica count",
				p.topic, p.partition, topicpart.IDList(p.replicas))
		}
		total += p.bytes * int64(len(p.replicas))
	}
	slices.SortStableFunc(all, func(a, b *assignment) int { return cmp.Compare(b.bytes, a.bytes) })
	return total / int64(brokers) / 20, nil
}

// balancer assigns replicas to brokers.
type balancer struct {
	brokers  []int32
	cordoned []int32 // the subset of brokers that replicas move neither to nor from
	racks    map[int32]string
	weight   func(*assignment) int64
	slack    int64
	load     map[int32]int64 // total weight per broker
}

// spread sets each partition's replication factor (0 keeps it) and then moves replicas until three conditions hold: all replicas are on the target
// brokers, no partition can span more racks, and no move would leave the destination lighter, by more than slack, than the source was before. The
// loop terminates because each move drains a broker, increases a partition's rack count, or lowers the sum of the squared loads.
func (f *balancer) spread(all []*assignment, replicas int) {
	f.load = map[int32]int64{}
	for _, p := range all {
		for _, r := range p.replicas {
			f.load[r] += f.weight(p)
		}
	}
	for _, p := range all {
		f.resize(p, replicas)
	}
	for changed := true; changed; {
		changed = false
		for _, p := range all {
			for i, r := range p.replicas {
				if slices.Contains(f.cordoned, r) {
					continue
				}
				to, in := f.best(p, i)
				more, w := in-p.inRacks(i, r, f.racks), f.weight(p)
				if in > 0 && (!slices.Contains(f.brokers, r) || more > 0 || more == 0 && w > 0 && f.load[r] > f.load[to]+w+f.slack) {
					p.replicas[i] = to
					f.load[r] -= w
					f.load[to] += w
					changed = true
				}
			}
		}
	}
}

// best returns the best other broker for the i-th replica: the one that maximizes the rack count, and then the least loaded. in is that rack count,
// or 0 if no other broker is available.
func (f *balancer) best(p *assignment, i int) (to int32, in int) {
	for _, b := range f.brokers {
		if slices.Contains(p.replicas, b) || slices.Contains(f.cordoned, b) {
			continue
		}
		if n := p.inRacks(i, b, f.racks); n > in || n == in && f.load[b] < f.load[to] {
			to, in = b, n
		}
	}
	return to, in
}

// resize adds replicas, or removes the least valuable ones, to reach the replication factor.
func (f *balancer) resize(p *assignment, replicas int) {
	for replicas > 0 && len(p.replicas) < replicas {
		to, _ := f.best(p, len(p.replicas))
		p.replicas = append(p.replicas, to)
		f.load[to] += f.weight(p)
	}
	for replicas > 0 && len(p.replicas) > replicas {
		i := f.least(p)
		f.load[p.replicas[i]] -= f.weight(p)
		p.replicas = slices.Delete(p.replicas, i, i+1)
	}
}

// least returns the index of the least valuable replica. It prefers a replica on a broker being drained, then an out-of-sync replica, then one that
// shares a rack, then one on the most loaded broker, and then the last one.
func (f *balancer) least(p *assignment) int {
	at, lowest := 0, []int64{2}
	for i, r := range p.replicas {
		others := slices.Delete(slices.Clone(p.replicas), i, i+1)
		alone := !slices.ContainsFunc(others, func(o int32) bool { return f.racks[o] == f.racks[r] })
		worth := []int64{boolToInt(slices.Contains(f.brokers, r)), boolToInt(slices.Contains(p.isr, r)), boolToInt(alone), -f.load[r]}
		if slices.Compare(worth, lowest) <= 0 {
			at, lowest = i, worth
		}
	}
	return at
}

func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// balanceLeaders balances the preferred leaders. It moves a replica to the front if its broker is preferred for at least two fewer partitions than the current
// first broker.
func balanceLeaders(all []*assignment) {
	first := map[int32]int{}
	for _, p := range all {
		first[p.replicas[0]]++
	}
	for changed := true; changed; {
		changed = false
		for _, p := range all {
			for i, r := range p.replicas {
				if now := p.replicas[0]; first[now] > first[r]+1 {
					p.replicas[0], p.replicas[i] = r, now
					first[now]--
					first[r]++
					changed = true
				}
			}
		}
	}
}
