package protocol_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/protocol/rebalancelog"
)

// These are the values that package rebalancelog must use.
const (
	maxRebalances = 20
	maxCauses     = 5
	maxTextLength = 200
	loopWindowMs  = 10 * 60 * 1000
)

func memberCause(why rebalancelog.Why, member, client string) rebalancelog.Cause {
	return rebalancelog.Cause{Why: why, Member: member, ClientID: client, Host: "/10.0.0.7"}
}

func TestHistoryIsBounded(t *testing.T) {
	var p *rebalancelog.History
	for epoch := int32(1); epoch <= 50; epoch++ {
		for i := range 1000 {
			p = p.With(memberCause(rebalancelog.Joined, fmt.Sprint("m", i), strings.Repeat("ü", 5000)))
		}
		p, _ = p.Done(int64(epoch), epoch, 1000)
	}
	if n := len(p.Rebalances); n != maxRebalances {
		t.Fatalf("history has %d rebalances, want %d", n, maxRebalances)
	}
	last := p.Rebalances[maxRebalances-1]
	if last.Epoch != 50 || len(last.Causes) != maxCauses || last.More != 1000-maxCauses {
		t.Errorf("last rebalance has epoch %d, %d causes and %d more", last.Epoch, len(last.Causes), last.More)
	}
	if n := len(last.Causes[0].ClientID); n > maxTextLength+len("…") {
		t.Errorf("client ID was not truncated: %d bytes", n)
	}
}

// TestHistoriesAreIndependent checks that a history is unchanged when it is restored after a failed append.
func TestHistoriesAreIndependent(t *testing.T) {
	var none *rebalancelog.History
	before := none.With(memberCause(rebalancelog.Joined, "a", "c"))
	one, two := before.With(memberCause(rebalancelog.Left, "b", "c")), before.With(memberCause(rebalancelog.TimedOut, "c", "c"))
	_, r1 := one.Done(1, 1, 1)
	_, r2 := two.Done(1, 1, 1)
	if r1.Causes[1].Why != rebalancelog.Left || r2.Causes[1].Why != rebalancelog.TimedOut {
		t.Errorf("got second causes %v and %v, want one leave and one timeout", r1.Causes[1], r2.Causes[1])
	}
}

func TestReason(t *testing.T) {
	var p *rebalancelog.History
	p = p.With(memberCause(rebalancelog.Joined, "m", "billing")).
		With(rebalancelog.Cause{Why: rebalancelog.Topics, Detail: "orders now has 12 partitions"}).With(rebalancelog.Cause{Why: "future_cause"})
	_, r := p.Done(1, 1, 1)
	want := "billing at 10.0.0.7 joined; topics changed: orders now has 12 partitions; future_cause"
	if got := r.Reason(); got != want {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestRebalanceLoopDetection(t *testing.T) {
	const minute = 60_000
	for _, c := range []struct {
		name string
		past func(turn int) []rebalancelog.Cause
		turn int64            // ms between rebalances
		want rebalancelog.Why // "" if there is no loop
		back bool
	}{
		{"member repeatedly exceeds the rebalance timeout", func(i int) []rebalancelog.Cause {
			return []rebalancelog.Cause{memberCause([]rebalancelog.Why{rebalancelog.Joined, rebalancelog.RebalanceTimeout}[i%2], "m", "slow")}
		}, minute, rebalancelog.RebalanceTimeout, true},
		{"process in a crash loop", func(i int) []rebalancelog.Cause {
			return []rebalancelog.Cause{memberCause([]rebalancelog.Why{rebalancelog.Joined, rebalancelog.TimedOut}[i%2], fmt.Sprint("m", i/2), "crashes")}
		}, minute, rebalancelog.TimedOut, false},
		{"rolling restart", func(i int) []rebalancelog.Cause {
			return []rebalancelog.Cause{memberCause([]rebalancelog.Why{rebalancelog.Joined, rebalancelog.Left}[i%2], fmt.Sprint("m", i/2), fmt.Sprint("c", i/2))}
		}, minute, "", false},
		{"one member, once an hour", func(int) []rebalancelog.Cause {
			return []rebalancelog.Cause{memberCause(rebalancelog.Left, "m", "slow")}
		}, 60 * minute, "", false},
		{"topic changes", func(int) []rebalancelog.Cause { return []rebalancelog.Cause{{Why: rebalancelog.Topics}} }, minute, "", false},
		{"one client causes a minority of the rebalances", func(i int) []rebalancelog.Cause {
			if i%3 == 0 {
				return []rebalancelog.Cause{memberCause(rebalancelog.Joined, fmt.Sprint(i), "one")}
			}
			return []rebalancelog.Cause{memberCause(rebalancelog.Joined, fmt.Sprint(i), fmt.Sprint(i))}
		}, minute, "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, now := new(rebalancelog.History), int64(0)
			for i := range 10 {
				for _, cause := range c.past(i) {
					p = p.With(cause)
				}
				now += c.turn
				p, _ = p.Done(now, int32(i), 2)
			}
			got, found := p.DetectLoop(now)
			if found != (c.want != "") || got.Cause.Why != c.want || got.Returns != c.back {
				t.Errorf("got %+v, %v; want %q", got, found, c.want)
			}
			if _, found := p.DetectLoop(now + 2*loopWindowMs); found {
				t.Error("loop is still reported after the detection window")
			}
		})
	}
}
