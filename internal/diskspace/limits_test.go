package diskspace

import (
	"math/rand"
	"testing"
	"testing/quick"

	"kvorum/internal/testkit/testseeds"
)

const mib = 1 << 20

func TestStateTransitions(t *testing.T) {
	both := Limits{MinFree: 64 * mib, Reserve: 32 * mib}
	for name, c := range map[string]struct {
		limits Limits
		was    State
		free   int64
		held   int64
		want   State
	}{
		"enough space":                           {both, Enough, 64 * mib, 32 * mib, Enough},
		"below the limit":                        {both, Enough, 64*mib - 1, 32 * mib, Low},
		"just below resume threshold":            {both, Low, 79 * mib, 32 * mib, Low},
		"at resume threshold":                    {both, Low, 80 * mib, 32 * mib, Enough},
		"almost no space":                        {both, Low, 16*mib - 1, 32 * mib, Full},
		"directly from enough to full":           {both, Enough, 0, 32 * mib, Full},
		"released reserve is not free space":     {both, Full, 80 * mib, 0, Full},
		"space for the reserve too":              {both, Full, 112 * mib, 0, Enough},
		"reserve only, at critical threshold":    {Limits{Reserve: 32 * mib}, Enough, 8 * mib, 32 * mib, Enough},
		"reserve only, below critical threshold": {Limits{Reserve: 32 * mib}, Enough, 8*mib - 1, 32 * mib, Full},
		"no reserve":                             {Limits{MinFree: 64 * mib}, Full, 80 * mib, 0, Enough},
		"limits disabled":                        {Limits{}, Full, 0, 0, Enough},
	} {
		if got := c.limits.Next(c.was, Usage{Free: c.free, Total: 1 << 40}, c.held); got != c.want {
			t.Errorf("%s: %s after %s, want %s", name, got, c.was, c.want)
		}
	}
}

// TestStateOfAnIdleDiskSettles checks that an idle disk changes state at most twice, from any initial state. Allocating the reserve never makes it
// low.
func TestStateOfAnIdleDiskSettles(t *testing.T) {
	steady := func(minFree, reserve, free uint32, held bool, was uint8) bool {
		l := Limits{MinFree: int64(minFree), Reserve: int64(reserve)}
		u := Usage{Free: int64(free), Total: 1 << 40}
		has := int64(0)
		if held {
			has = l.Reserve
		}
		state, changes := State(was%3), 0
		for range 6 {
			next := l.Next(state, u, has)
			if next != state {
				changes++
			}
			switch state = next; {
			case state == Full:
				u.Free, has = u.Free+has, 0
			case state == Enough && l.spare(u, has):
				u.Free, has = u.Free-l.missing(has), l.Reserve
			}
		}
		return changes <= 2
	}
	seed, _ := testseeds.Range(t, 1)
	if err := quick.Check(steady, &quick.Config{MaxCount: 100_000, Rand: rand.New(rand.NewSource(int64(seed)))}); err != nil {
		t.Error(err)
	}
}

func TestSmallDisk(t *testing.T) {
	if got := (Limits{MinFree: 64 * mib, Reserve: 32 * mib}).On(64 * mib); got != (Limits{MinFree: 2 * mib, Reserve: 2 * mib}) {
		t.Errorf("limits on a 64 MiB disk: %+v", got)
	}
}
