package cluster

import (
	"testing"

	"kvorum/internal/problem"
	"kvorum/protocol/balancer"
)

func TestUnfixableGoalsAreAdvisoriesOnlyIfTheBalancerActs(t *testing.T) {
	s := &balancer.Status{Mode: balancer.ModeAdvise, Findings: []balancer.Finding{{Goal: "disk-usage", Message: "the only disk is 82% full"}}}
	if got := advisoriesOf(s); len(got) != 0 {
		t.Errorf("in advise mode: got %+v", got)
	}
	s.Mode = balancer.ModeAuto
	if got := advisoriesOf(s); len(got) != 1 || got[0].Kind != problem.BalancerCannotFix {
		t.Errorf("in auto mode: got %+v", got)
	}
}
