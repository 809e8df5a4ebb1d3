package group

import (
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/clock"
	"kvorum/protocol/errcode"
)

const day = 24 * time.Hour

// skewedClock is ahead of the real time by skew.
type skewedClock struct {
	clock.Clock
	skew time.Duration
}

func (c skewedClock) Now() time.Time { return c.Clock.Now().Add(c.skew) }

// Offsets are retained for 7 days. One coordinator accepts the commit, and another one expires it.
func TestOffsetsExpireByConfirmedTime(t *testing.T) {
	const year = 365 * day
	confirm := func(g *Groups) { g.Confirm(time.Now().UnixMilli(), 0, time.Minute) }
	for name, tc := range map[string]struct {
		first, second time.Duration
		beforeCommit  func(*Groups)
	}{
		"correct clocks":                {0, 0, confirm},
		"second clock is a year ahead":  {0, year, confirm},
		"first clock is a year behind":  {-year, 0, confirm},
		"second clock is a year behind": {0, -year, confirm},
		"slow clock with one peer":      {-year, 0, func(g *Groups) { g.Confirm(time.Now().Add(-year).UnixMilli(), year.Milliseconds(), time.Minute) }},
		"the only peer is fast":         {0, 0, func(g *Groups) { g.Confirm(time.Now().UnixMilli(), (day / 2).Milliseconds(), time.Minute) }},
		"slow clock without a quorum":   {-year, 0, func(g *Groups) { g.AssumeTime(time.Now().UnixMilli()) }},
		"assumed time comes too late":   {-year, 0, func(g *Groups) { confirm(g); g.AssumeTime(1) }},
		"assumed time is corrected":     {0, 0, func(g *Groups) { g.AssumeTime(time.Now().Add(year).UnixMilli()); confirm(g) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := memlog.New(t)
				start := func(skew time.Duration) *Groups {
					g := newGroups(t, m, func(c *Config) { c.Clock = skewedClock{clock.System, skew} })
					g.RequireConfirmation()
					synctest.Wait()
					return g
				}
				g := start(tc.first)
				tc.beforeCommit(g)
				if code := g.commit("g", "orders", 0, 9); code != errcode.None {
					t.Fatal(code)
				}
				g.Close()

				g = start(tc.second)
				expectAfter := func(wait time.Duration, when string, want int64) {
					t.Helper()
					time.Sleep(wait)
					synctest.Wait()
					if got, code := g.fetchOffset("g", "orders", 0, false); got != want || code != errcode.None {
						t.Errorf("%s: got offset %d and %v, want %d", when, got, code, want)
					}
				}
				expectAfter(6*day, "before the first confirmation", 9)
				confirm(g)
				expectAfter(2*day, "with a confirmation from within the retention", 9)
				confirm(g)
				expectAfter(time.Hour, "with a confirmation from after the retention", -1)
			})
		})
	}
}
