package balance

import (
	"cmp"
	"slices"

	"kvorum/internal/planted"
)

// maxRounds bounds the planning time. Plans need far fewer rounds, because each one reduces the violation of a goal without increasing the violation
// of a higher goal.
const maxRounds = 64

// Plan returns the moves that bring the cluster closest to the goals. The result depends only on the arguments.
func Plan(c Cluster, o Options) Result {
	s := newState(c, o)
	r := Result{Before: s.loads()}
	r.Staged = !s.converge()
	if s.changes > 0 && s.pursuesTraffic() {
		for _, improve := range []func(){s.centerTraffic, s.refineTraffic} {
			before := s.changes
			if improve(); s.changes != before {
				r.Staged = !s.converge()
			}
		}
	}
	if planted.Is(planted.OscillateBalance) && s.pursues(ReplicaCount) {
		s.moveRegardless()
	}
	r.Moves, r.After, r.Violations = s.moves(), slices.Clone(r.Before), s.violations()
	if len(r.Moves) > 0 {
		r.After = s.loads()
		r.Staged = r.Staged || slices.ContainsFunc(s.brokers, (*broker).needsAnotherPlan)
	}
	return r
}

// converge repeats rounds until one changes nothing, and reports whether that happened.
func (s *state) converge() bool {
	for range maxRounds {
		before := s.changes
		if s.round(); s.changes == before {
			return true
		}
	}
	return false
}

// round pursues each goal once, in priority order.
func (s *state) round() {
	before, expecting := s.changes, slices.ContainsFunc(s.brokers, func(b *broker) bool { return b.leaving && b.load[replicas] > 0 })
	s.computeShares(expecting)
	s.repair()
	if s.pursues(DiskUsage) {
		s.relieveDisks()
	}
	if expecting || s.changes != before {
		s.computeShares(false)
	}
	if s.pursuesTraffic() {
		s.noteUnevenTraffic()
	}
	if s.pursues(ReplicaBytes) {
		s.evenBytes()
	}
	if s.pursues(ReplicaCount) {
		s.evenOut(replicas, ReplicaCount, s.stepReplicaCount)
	}
	if s.pursues(LeaderRacks) {
		s.honorLeaderRacks()
	}
	if s.pursues(LeaderCount) {
		s.evenOut(leaders, LeaderCount, s.stepLeaderCount)
	}
	if s.pursuesTraffic() {
		s.evenTraffic()
	}
}

// moveRegardless is the planted bug OscillateBalance. It moves a replica from the fullest broker to an emptier one, however small the gap is.
func (s *state) moveRegardless() {
	s.indexReplicas()
	brokers := slices.DeleteFunc(slices.Clone(s.brokers), func(b *broker) bool { return !b.receives })
	sortByExcess(brokers, replicas, 1)
	for _, to := range brokers {
		from := brokers[len(brokers)-1]
		if p := s.chooseReplica(from, to); p != nil {
			s.move(p, from, to, &cause{ReplicaCount, from.describe(replicas)})
			return
		}
	}
}

// pursues reports whether the options select a goal.
func (o Options) pursues(g Goal) bool {
	if o.Goals == nil {
		return g != ReplicaBytes
	}
	return slices.Contains(o.Goals, g) && (g != ReplicaCount || !slices.Contains(o.Goals, ReplicaBytes))
}

// executionOrder is the priority order, except that missing replicas are more urgent than misplaced ones.
var executionOrder = []Goal{ReplicationFactor, RackPlacement, Drain, DiskUsage, ReplicaCount, ReplicaBytes, LeaderRacks, LeaderCount, NetworkTraffic}

// moves returns the net change of each partition.
func (s *state) moves() []Move {
	type entry struct {
		rank      int64
		partition *partition
	}
	var changed []entry
	for i := range s.partitions {
		p := &s.partitions[i]
		if p.cause != nil && (p.now[0] != p.was[0] || len(p.now) != len(p.was) || p.isCopied()) {
			changed = append(changed, entry{int64(slices.Index(executionOrder, p.cause.goal))<<32 | int64(p.order), p})
		}
	}
	slices.SortFunc(changed, func(a, b entry) int { return cmp.Compare(a.rank, b.rank) })
	moves := slices.Grow([]Move(nil), len(changed))
	for _, e := range changed {
		p := e.partition
		m := Move{Topic: p.Topic, Partition: p.Index, From: slices.Clone(p.Replicas), To: make([]int32, len(p.now)), Goal: p.cause.goal, Reason: p.cause.reason}
		for i, b := range p.now {
			if m.To[i] = b.ID; p.isNew(b) {
				m.Bytes = max(m.Bytes+p.Bytes, Unknown)
			}
		}
		moves = append(moves, m)
	}
	return moves
}

// loads returns the load that the plan so far gives each broker.
func (s *state) loads() []Load {
	all := make([]Load, len(s.brokers))
	for i, b := range s.brokers {
		all[i] = Load{Broker: b.ID, Replicas: int(b.load[replicas]), Leaders: int(b.load[leaders]), Bytes: b.load[stored], Traffic: b.load[traffic]}
	}
	for i := range s.partitions {
		p := &s.partitions[i]
		for _, b := range p.now {
			if p.Bytes < 0 {
				all[b.index].Bytes -= p.size
				all[b.index].UnknownSizes++
			}
			if !p.ratesKnown() {
				all[b.index].UnknownRates++
			}
		}
	}
	return all
}
