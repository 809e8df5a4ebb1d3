package torture

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"kvorum/integration/torture/plan"
)

var testKinds = []plan.Kind{
	{Name: "pause", Weight: 2},
	{Name: "trim", Weight: 1, Longest: 1},
	{Name: "outage", Weight: 1, Needs: func(l plan.Layout) bool { return l.Tiered }},
	{Name: "corrupt", Class: plan.Damaging, Weight: 1},
	{Name: "replace", Class: plan.Exclusive, Weight: 1, Excludes: []string{"trim"}},
}

func TestRoundsStayWithinTheGuarantee(t *testing.T) {
	for seed := range uint64(100) {
		p := plan.Generate(seed, 20*time.Minute, testKinds)
		for _, round := range p.Rounds {
			counts, damaged := map[string]int{}, map[int]bool{}
			for _, s := range round.Steps {
				if counts[s.Kind]++; s.Kind == "corrupt" {
					damaged[s.Node] = true
				}
				if s.At < 0 || s.At+s.For > round.Length+0.01 {
					t.Fatalf("seed %d: %+v does not fit in %v seconds", seed, s, round.Length)
				}
			}
			if len(damaged)+counts["replace"] > 1 || counts["replace"]*counts["trim"] > 0 || counts["outage"] > 0 && !p.Layout.Tiered {
				t.Fatalf("seed %d has an invalid round: %+v", seed, round)
			}
		}
	}
}

func TestALongerRunRepeatsTheEarlierRounds(t *testing.T) {
	short, long := plan.Generate(7, 5*time.Minute, testKinds), plan.Generate(7, time.Hour, testKinds)
	if long.Rounds = long.Rounds[:len(short.Rounds)]; !reflect.DeepEqual(short, long) {
		t.Errorf("got %+v, want %+v", long, short)
	}
}

func TestShrinkRetainsOnlyTheStepsThatFail(t *testing.T) {
	stepsOf := func(p plan.Plan) (all []plan.Step) {
		for _, round := range p.Rounds {
			all = append(all, round.Steps...)
		}
		return all
	}
	p := plan.Generate(1, 20*time.Minute, testKinds)
	all := stepsOf(p)
	causes := []plan.Step{all[3], all[len(all)-3]}
	shrunk := plan.Shrink(p, func(p plan.Plan) bool {
		return slices.Contains(stepsOf(p), causes[0]) && slices.Contains(stepsOf(p), causes[1])
	})
	if !slices.Equal(stepsOf(shrunk), causes) || len(shrunk.Rounds) != 2 {
		t.Errorf("got %+v, want two rounds with %+v", shrunk.Rounds, causes)
	}
}
