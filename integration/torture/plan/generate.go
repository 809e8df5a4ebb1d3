package plan

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// longRound exceeds every scaled retention, so that a node can be absent for longer than each of them.
	shortRound, mediumRound, longRound Seconds = 25, 45, 100
	// auditTime is the usual time that convergence and the audit add to a round.
	auditTime Seconds = 15
	// briefFault limits the faults of all nodes but one. Otherwise, a majority would be down for most of the time, and little would be written or deleted.
	briefFault Seconds = 8
	// stepInterval is the mean time between two harmless steps.
	stepInterval Seconds = 4
	// nodeChoices is a multiple of every number of nodes up to 10.
	nodeChoices = 2520
)

// Generate returns the plan of a seed, with enough rounds for about the given time. A longer time adds rounds and does not change the earlier ones.
func Generate(seed uint64, length time.Duration, kinds []Kind) Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	p := Plan{Seed: seed, Layout: Layout{
		SeparateControllers: oneIn(4), FourthBroker: oneIn(2), Racks: oneIn(3), TwoLogDirs: oneIn(3), HostNames: oneIn(2),
		Tiered: !oneIn(3), Unflushed: oneIn(4), Balancer: oneIn(2), Mirror: oneIn(3),
	}}
	p.Layout.Crowded = seed%3 == 1 && !p.Layout.Mirror // A mirror would double the load of the large topic.
	// Some seeds restart no node, because a restart hides a leak. The others omit some destructive kinds, because one fault can hide the next.
	steady := oneIn(8)
	kinds = filter(kinds, func(k Kind) bool {
		if k.Needs != nil && !k.Needs(p.Layout) {
			return false
		}
		if steady {
			return k.Class == Harmless && !k.Restarts
		}
		return k.Class == Harmless || !oneIn(4)
	})
	for planned := Seconds(0); planned.Duration() < length; {
		round := newRound(r, kinds)
		p.Rounds = append(p.Rounds, round)
		planned += round.Length + auditTime
	}
	return p
}

// newRound uses a random half of the harmless kinds. With all kinds in every round, the frequent ones would keep undoing the states that the others build up.
func newRound(r *rand.Rand, kinds []Kind) Round {
	g := roundGenerator{rand: r, victim: r.IntN(nodeChoices), Round: Round{Length: Pick(r, shortRound, shortRound, mediumRound, longRound)}}
	g.kinds = filter(kinds, func(k Kind) bool { return k.Class != Harmless || r.IntN(2) == 0 })
	if r.IntN(2) == 0 {
		g.add(Exclusive)
	} else {
		for range 1 + r.IntN(4) {
			g.add(Damaging)
		}
	}
	for range int(g.Length / stepInterval) {
		g.add(Harmless)
	}
	slices.SortStableFunc(g.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return g.Round
}

type roundGenerator struct {
	Round
	rand   *rand.Rand
	kinds  []Kind
	victim int
}

func (g *roundGenerator) add(class Class) {
	var weighted []Kind
	for _, k := range g.kinds {
		if k.Class == class {
			weighted = append(weighted, slices.Repeat([]Kind{k}, k.Weight)...)
		}
	}
	if len(weighted) == 0 {
		return
	}
	k := Pick(g.rand, weighted...)
	g.kinds = filter(g.kinds, func(other Kind) bool { return !slices.Contains(k.Excludes, other.Name) })
	s, longest := Step{Kind: k.Name, Node: g.victim, Seed: g.rand.Uint32()}, min(cmp.Or(k.Longest, g.Length), g.Length)
	if class == Harmless && g.rand.IntN(2) == 0 {
		s.Node, longest = g.rand.IntN(nodeChoices), min(longest, briefFault)
	}
	s.For = g.upTo(longest * Pick[Seconds](g.rand, 0.1, 0.5))
	if g.rand.IntN(3) == 0 {
		s.For = tenths(longest - g.upTo(longest/4))
	}
	s.At = g.start(g.Length - s.For)
	g.Steps = append(g.Steps, s)
}

// start often places a step just after the start or the end of another, where the cluster is in transition.
func (g *roundGenerator) start(latest Seconds) Seconds {
	if len(g.Steps) == 0 || g.rand.IntN(3) > 0 {
		return g.upTo(latest)
	}
	other := Pick(g.rand, g.Steps...)
	return tenths(min(latest, other.At+Pick(g.rand, 0, other.For)+g.upTo(2)))
}

func (g *roundGenerator) upTo(limit Seconds) Seconds {
	return tenths(limit * Seconds(g.rand.Float64()))
}

func tenths(s Seconds) Seconds { return Seconds(math.Floor(float64(s)*10) / 10) }

func filter(kinds []Kind, retain func(Kind) bool) []Kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k Kind) bool { return !retain(k) })
}
