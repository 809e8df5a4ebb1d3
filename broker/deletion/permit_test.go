package deletion

import "testing"

func TestConfirmUsesTheTimeThatTwoNodesHaveReached(t *testing.T) {
	const year = 365 * 86_400_000
	for name, c := range map[string]struct {
		own      int64
		reported []Clock
		want     int64
	}{
		"no other node":                {1000, nil, 1000},
		"own clock is fast":            {1000 + year, []Clock{{2, 1001}, {3, 1000}}, 1001},
		"own clock is slow":            {1000 - year, []Clock{{2, 1001}, {3, 1000}}, 1000},
		"another clock is fast":        {1000, []Clock{{2, 1000 + year}, {3, 999}}, 1000},
		"another clock is slow":        {1000, []Clock{{2, 1001}, {3, 1000 - year}}, 1000},
		"two nodes that disagree":      {1000 + year, []Clock{{2, 1000}}, 1000},
		"a node is not its own second": {1000 + year, []Clock{{1, 1000 + year}, {2, 1000}}, 1000},
	} {
		if got := Confirm(Clock{1, c.own}, c.reported).NowMs; got != c.want {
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
