package deletion

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestConfirmUsesTheTimeThatTwoNodesHaveReached(t *testing.T) {
	const year = 365 * 86_400_000
	for name, c := range map[string]struct {
		own      int64
		reported []Clock
		want     int64
	}{
		"no other node":                {1000, nil, 1000},
		"own clock is fast":            {1000 + year, []Clock{{2, 1001, 0}, {3, 1000, 0}}, 1001},
		"own clock is slow":            {1000 - year, []Clock{{2, 1001, 0}, {3, 1000, 0}}, 1000},
		"another clock is fast":        {1000, []Clock{{2, 1000 + year, 0}, {3, 999, 0}}, 1000},
		"another clock is slow":        {1000, []Clock{{2, 1001, 0}, {3, 1000 - year, 0}}, 1000},
		"two nodes that disagree":      {1000 + year, []Clock{{2, 1000, 0}}, 1000},
		"a node is not its own second": {1000 + year, []Clock{{1, 1000 + year, 0}, {2, 1000, 0}}, 1000},
	} {
		if got := Confirm(Clock{1, c.own, 0}, c.reported).NowMs; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestOnlyANearlyFullDiskDeletesWithoutAConfirmation(t *testing.T) {
	var p Permits
	if permit, ok := p.Unconfirmed(false, 5000, 10); ok {
		t.Errorf("a disk with space got %+v", permit)
	}
	if permit, ok := p.Unconfirmed(true, 5000, 10); !ok || permit != (Permit{NowMs: 5000}) {
		t.Errorf("before the first confirmation, got %+v, %v", permit, ok)
	}
	if permit := p.Confirmed(Confirmation{NowMs: 6000}, 20); permit != (Permit{NowMs: 6000, Confirmed: true}) {
		t.Errorf("a confirmation gave %+v", permit)
	}
	if permit, _ := p.Unconfirmed(true, 1_000_000, 120); permit != (Permit{NowMs: 6100}) {
		t.Errorf("after a jump of the wall clock, got %+v", permit)
	}
}

func TestAForwardJumpIsNotTimeThatHasPassed(t *testing.T) {
	const now, jump = 1000, 1 << 35
	jumped := func(node kafka.NodeID) Clock { return Clock{node, now + jump, jump} }
	for name, c := range map[string]struct {
		reported []Clock
		want     Confirmation
	}{
		"a single node":                   {nil, Confirmation{NowMs: now, MaxLagMs: jump}},
		"all nodes":                       {[]Clock{jumped(2), jumped(3)}, Confirmation{NowMs: now, MaxLagMs: jump}},
		"one node has restarted since":    {[]Clock{{2, now + jump, 0}, jumped(3)}, Confirmation{NowMs: now, MaxLagMs: jump}},
		"one of three":                    {[]Clock{{2, now, 0}, {3, now, 0}}, Confirmation{NowMs: now}},
		"the jump corrected a slow clock": {[]Clock{{2, now + jump, 0}, {3, now + jump, 0}}, Confirmation{NowMs: now + jump}},
	} {
		if got := Confirm(jumped(1), c.reported); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
