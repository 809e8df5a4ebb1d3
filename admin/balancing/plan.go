package balancing

import (
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/reassign"
	"kvorum/protocol/balancer"
)

// Reassignments returns the moves of a plan as one reassignment per partition. If the plan moves a partition repeatedly, the reassignment leads from
// the first replicas to the last.
func Reassignments(plan *balancer.Plan) (moves []reassign.Move) {
	index := map[topicpart.Key]int{}
	for _, m := range plan.Moves {
		key := topicpart.Key{Topic: m.Topic, Partition: m.Partition}
		if i, seen := index[key]; seen {
			moves[i].To = m.To
			continue
		}
		index[key] = len(moves)
		moves = append(moves, reassign.Move{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Bytes: balancer.Unknown})
	}
	return moves
}
