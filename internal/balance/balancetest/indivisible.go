package balancetest

import (
	"cmp"
	"math"
	"slices"

	"kvorum/internal/balance"
)

// maxHotPartitions limits the search of TightLowerBound. Splitting one of more partitions gains little.
const maxHotPartitions = 24

// TightLowerBound is like [LowerBound], but does not split the hot partitions, which are the busiest partition and all others with the same rates and
// replication factor. It returns false if it proves that no assignment satisfies the end state. It can take seconds, and is meant for a few brokers.
//
// Every assignment gives each broker a whole number of hot leaders and hot replicas. For one choice of these numbers, a broker must copy at least as
// many hot replicas as it has too few, and the relaxation gives a minimum for the other partitions. The smallest such sum over all choices is therefore a
// lower bound. The prices that prove the minimum for one choice also prove a minimum for every other choice, so a branch-and-bound search can skip most
// choices.
func TightLowerBound(c balance.Cluster, end EndState) (bytes int64, possible bool) {
	loose, a := LowerBound(c, end), averagesOf(c)
	if end.Traffic == 0 || a.traffic == 0 {
		return loose, true
	}
	s := newHotSearch(c, newRelaxation(c, a, end))
	if len(s.hot) > maxHotPartitions {
		return loose, true
	}
	everything := a.bytes * float64(len(s.brokers)) // no reassignment copies more
	s.addProof(0, make([]usage, len(s.brokers)))
	// A low ceiling keeps the search away from choices that are far from the best.
	for ceiling := 1.5*float64(loose) + a.bytes/1000 + 1; ; ceiling *= 2 {
		s.least = ceiling
		if s.visit(nil); s.least < ceiling {
			return max(loose, int64(s.least)), true
		}
		if ceiling > everything {
			return loose, false
		}
	}
}

// allotment is a number of hot leaders and hot replicas. The replicas include the leaders.
type allotment struct{ leaders, replicas int }

// proof bounds the bytes to copy for any allotments: they are at least base plus hotSearch.charge for each broker.
type proof struct {
	base   float64
	prices []usage
	// rest[i] has, by hotSearch.index, the least that the brokers from the i-th on are charged for an allotment that they share.
	rest [][]float64
}

// hotSearch looks for the allotments with the lowest bound.
type hotSearch struct {
	relaxation
	hot, others      []balance.Partition
	leader, follower usage       // the loads of a hot replica
	total            allotment   // of all brokers
	options          []allotment // what one broker can take without exceeding its traffic
	copied           [][]float64 // by broker index and number of hot replicas: the least bytes to copy
	proofs           []proof
	least            float64 // the lowest bound of any allotments so far, or the ceiling
}

func newHotSearch(c balance.Cluster, r relaxation) *hotSearch {
	s := &hotSearch{relaxation: r}
	busiest := slices.MaxFunc(c.Partitions, func(p, q balance.Partition) int { return cmp.Compare(asLeader(p), asLeader(q)) })
	for _, p := range c.Partitions {
		if p.ProduceRate == busiest.ProduceRate && p.FetchRate == busiest.FetchRate && len(p.Replicas) == len(busiest.Replicas) {
			s.hot = append(s.hot, p)
		} else {
			s.others = append(s.others, p)
		}
	}
	s.leader, s.follower = r.loadsOf(busiest)
	s.total = allotment{len(s.hot), len(s.hot) * len(busiest.Replicas)}
	for replicas := range min(len(s.hot), maxHotPartitions) + 1 {
		for leaders := range replicas + 1 {
			if a := (allotment{leaders, replicas}); s.load(a)[networkTraffic] <= r.most[networkTraffic]+1e-9 {
				s.options = append(s.options, a)
			}
		}
	}
	slices.SortFunc(s.hot, func(p, q balance.Partition) int { return cmp.Compare(p.Bytes, q.Bytes) })
	for _, b := range r.brokers {
		missing := viewOf(balance.Cluster{Partitions: s.hot}, b.ID).others
		copied := make([]float64, len(s.hot)-len(missing)+1)
		for _, p := range missing {
			copied = append(copied, copied[len(copied)-1]+float64(p.Bytes))
		}
		s.copied = append(s.copied, copied)
	}
	return s
}

func (s *hotSearch) load(a allotment) (u usage) {
	for k := range u {
		u[k] = float64(a.leaders)*s.leader[k] + float64(a.replicas-a.leaders)*s.follower[k]
	}
	return u
}

// charge returns the hot bytes that the i-th broker copies for an allotment, plus the price of its load.
func (s *hotSearch) charge(prices []usage, i int, a allotment) float64 {
	return s.copied[i][a.replicas] + prices[i].dot(s.load(a))
}

func (s *hotSearch) index(a allotment) int { return a.leaders*(s.total.replicas+1) + a.replicas }

// addProof fills the table of a proof by dynamic programming, from the last broker to the first.
func (s *hotSearch) addProof(base float64, prices []usage) {
	rest := make([][]float64, len(s.brokers)+1)
	for i := range rest {
		rest[i] = slices.Repeat([]float64{math.Inf(1)}, s.index(s.total)+1)
	}
	rest[len(s.brokers)][0] = 0
	for i := range slices.Backward(s.brokers) {
		for _, a := range s.options {
			charge, offset := s.charge(prices, i, a), s.index(a)
			for leaders := range s.total.leaders - a.leaders + 1 {
				for replicas := range s.total.replicas - a.replicas + 1 {
					if at := s.index(allotment{leaders, replicas}); rest[i+1][at]+charge < rest[i][at+offset] {
						rest[i][at+offset] = rest[i+1][at] + charge
					}
				}
			}
		}
	}
	s.proofs = append(s.proofs, proof{base, prices, rest})
}

// promising reports whether the first brokers can have these allotments in an assignment that no proof shows to copy at least s.least.
func (s *hotSearch) promising(chosen []allotment) bool {
	left := s.total
	for _, rack := range s.racks {
		replicas := 0
		for _, i := range rack {
			if i < len(chosen) {
				replicas, left.leaders = replicas+chosen[i].replicas, left.leaders-chosen[i].leaders
			}
		}
		if left.replicas -= replicas; replicas > len(s.hot) || left.leaders < 0 || left.replicas < 0 {
			return false
		}
	}
	for _, p := range slices.Backward(s.proofs) {
		bound := p.base + p.rest[len(chosen)][s.index(left)]
		for i, a := range chosen {
			bound += s.charge(p.prices, i, a)
		}
		if bound >= s.least {
			return false
		}
	}
	return true
}

// visit lowers s.least to the lowest bound of any allotments that start with the chosen ones.
func (s *hotSearch) visit(chosen []allotment) {
	if !s.promising(chosen) {
		return
	}
	if len(chosen) < len(s.brokers) {
		for _, a := range s.options {
			s.visit(append(chosen, a))
		}
		return
	}
	var hotBytes float64
	fixed := make([]usage, len(chosen))
	for i, a := range chosen {
		fixed[i], hotBytes = s.load(a), hotBytes+s.copied[i][a.replicas]
	}
	bytes, prices := s.minimum(s.others, fixed, 8*s.least) // prices that prove more than necessary rule out more of the other allotments
	s.least = min(s.least, hotBytes+bytes)
	for i, load := range fixed {
		bytes -= prices[i].dot(load)
	}
	s.addProof(bytes, prices)
}
