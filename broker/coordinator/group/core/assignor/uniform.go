package assignor

import "kvorum/internal/kafka"

// Uniform balances partitions evenly among the members and moves as few as possible (UniformAssignor).
func Uniform(g *Group) [][]Topic {
	if len(g.Members) == 0 {
		return nil
	}
	if g.Homogeneous {
		return assignHomogeneous(g)
	}
	return assignHeterogeneous(g)
}

// openSlots records how many more partitions a member can take.
type openSlots struct{ member, capacity int }

// assignHomogeneous assigns partitions when all members subscribe to the same topics. Partition counts differ by at most one, and members keep as many previous
// partitions as that allows (UniformHomogeneousAssignmentBuilder).
func assignHomogeneous(g *Group) [][]Topic {
	topics := map[kafka.TopicID]struct{}{}
	for _, id := range g.Members[0].Topics {
		topics[id] = struct{}{}
	}
	free, total := unassigned(g)
	quota, more := total/len(g.Members), total%len(g.Members) // more is the number of members that get one extra partition
	assigned := make([][]partition, len(g.Members))
	var slots []openSlots
	for i := range g.Members {
		capacity, extra := quota, more > 0
		if extra {
			capacity++
		}
		kept, given := keep(g.Members[i].Target, topics, capacity)
		assigned[i], free = kept, append(free, given...)
		capacity -= len(kept)
		if capacity > 0 && extra && len(g.Members)-i > more {
			capacity, extra = capacity-1, false // a later member may already have an extra partition
		}
		if capacity > 0 {
			slots = append(slots, openSlots{i, capacity})
		}
		if extra {
			more--
		}
	}
	for _, p := range slots {
		n := min(p.capacity, len(free))
		assigned[p.member], free = append(assigned[p.member], free[:n]...), free[n:]
	}
	return groupByTopic(assigned)
}

// keep splits a member's previous partitions of subscribed topics into those that it keeps, up to capacity, and those that it gives up.
func keep(target []Topic, topics map[kafka.TopicID]struct{}, capacity int) (kept, given []partition) {
	kept = make([]partition, 0, capacity)
	for _, t := range target {
		if _, ok := topics[t.ID]; !ok {
			continue
		}
		for _, n := range t.Partitions {
			if len(kept) < capacity {
				kept = append(kept, partition{t.ID, n})
			} else {
				given = append(given, partition{t.ID, n})
			}
		}
	}
	return kept, given
}

// unassigned returns the partitions that have no owner, and the total number of partitions.
func unassigned(g *Group) (free []partition, total int) {
	has := make(map[kafka.TopicID][]bool, len(g.Members[0].Topics)) // by partition
	for _, id := range g.Members[0].Topics {
		has[id] = make([]bool, g.Count(id))
	}
	for i := range g.Members {
		for _, t := range g.Members[i].Target {
			taken := has[t.ID]
			for _, n := range t.Partitions {
				if n >= 0 && int(n) < len(taken) { // a previous coordinator may have seen more partitions
					taken[n] = true
				}
			}
		}
	}
	for _, id := range javaOrder(g.Members[0].Topics, hashOf) {
		for n, taken := range has[id] {
			if !taken {
				free = append(free, partition{id, int32(n)})
			}
		}
		total += len(has[id])
	}
	return free, total
}
