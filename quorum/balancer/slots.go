package balancer

import (
	"slices"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
)

// maxStalledMoves is the number of moves by which stalled moves may exceed kvorum.balancer.max.moves. It bounds the work of a step.
const maxStalledMoves = 200

// slots counts the moves that are subject to the limits on concurrent moves.
type slots struct {
	// all counts every move in progress, and copying omits the stalled moves.
	all, copying moveCount
}

// moveCount counts moves in the cluster, and for each broker that sends or receives their data.
type moveCount struct {
	total    int
	byBroker map[kafka.BrokerID]int
}

func (c *moveCount) add(m *balancerstate.Move, source kafka.BrokerID) {
	c.total++
	c.byBroker[source]++
	for _, id := range m.Added() {
		c.byBroker[id]++
	}
}

// usedSlots counts the moves in progress.
func (b *Balancer) usedSlots() slots {
	s := slots{all: moveCount{byBroker: map[kafka.BrokerID]int{}}, copying: moveCount{byBroker: map[kafka.BrokerID]int{}}}
	for _, m := range b.stored.moves.Entries {
		if part := b.partition(m.Key); part != nil {
			s.occupy(&m.Value, part.Leader, b.isStalled(m, part))
		}
	}
	return s
}

func (s *slots) occupy(m *balancerstate.Move, source kafka.BrokerID, stalled bool) {
	if s.all.add(m, source); !stalled {
		s.copying.add(m, source)
	}
}

// isStalled reports whether a move copies no existing data: the partition has no leader, the move only waits for a replica that stays, or the reports show
// that the new replicas receive nothing. Such a move can last indefinitely, because canceling it may cost the partition an in-sync replica.
func (b *Balancer) isStalled(m move, part *image.Partition) bool {
	if part.Leader == kafka.NoLeader || !slices.ContainsFunc(m.Value.Added(), func(id kafka.BrokerID) bool { return !slices.Contains(part.ISR, id) }) {
		return true
	}
	p := b.progress[m.Key]
	return p.unchangedMs != 0 && b.in.NowMs >= p.unchangedMs+b.settings.stuckMs()
}

// hasSlot reports whether the limits on concurrent moves allow m to start. Backing off lowers the limit per broker. Stalled moves do not count against an
// urgent move, or a few of them would keep lost replicas from ever being replaced. They count against other moves, so that they do not accumulate.
func (b *Balancer) hasSlot(m *plannedMove, s *slots) bool {
	if !copies(&m.Move) {
		return true
	}
	used := s.all
	if isUrgent(balance.Goal(m.Goal)) && s.all.total < b.settings.MaxMoves+maxStalledMoves {
		used = s.copying
	}
	limit := max(b.settings.MaxMovesPerBroker>>b.backOff.level, 1)
	return used.total < b.settings.MaxMoves && used.byBroker[m.source] < limit &&
		!slices.ContainsFunc(m.To, func(id kafka.BrokerID) bool { return used.byBroker[id] >= limit && adds(&m.Move, id) })
}
