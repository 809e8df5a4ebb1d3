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
	previous, free, total := previousOwners(g)
	quota, more := total/len(g.Members), total%len(g.Members) // more is the number of members that get one extra partition
	assigned := make([][]partition, len(g.Members))
	var slots []openSlots
	for i := range g.Members {
		capacity, extra := quota, more > 0
		if extra {
			capacity++
		}
		kept := min(capacity, len(previous[i]))
		assigned[i], free = previous[i][:kept], append(free, previous[i][kept:]...)
		capacity -= kept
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

// previousOwners returns each member's previous partitions of the subscribed topics, the partitions that have no owner, and the total number of partitions.
// If the previous target was only partly appended, a partition can be in the targets of two members. It then belongs to the first.
func previousOwners(g *Group) (owned [][]partition, free []partition, total int) {
	has := make(map[kafka.TopicID][]bool, len(g.Members[0].Topics)) // by partition
	for _, id := range g.Members[0].Topics {
		has[id] = make([]bool, g.Count(id))
		total += len(has[id])
	}
	owned = make([][]partition, len(g.Members))
	for i := range g.Members {
		owned[i] = make([]partition, 0, total/len(g.Members)+1)
		for _, t := range g.Members[i].Target {
			taken := has[t.ID]
			for _, n := range t.Partitions {
				if n >= 0 && int(n) < len(taken) && !taken[n] { // a previous coordinator may have seen more partitions
					taken[n], owned[i] = true, append(owned[i], partition{t.ID, n})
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
	}
	return owned, free, total
}
