package mirroring

import (
	"testing"
	"time"

	"kvorum/protocol/mirror"
)

func TestStalledPartitionIsReported(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	later := start.Add(stalledAfter + time.Second)
	for name, c := range map[string]struct {
		event  func(*progress)
		paused bool
		want   mirror.State
	}{
		"empty responses": {event: func(p *progress) { p.succeed(nil, false, later) }, want: mirror.StateRetrying},
		"caught up":       {event: func(p *progress) { p.unchanged(10, later) }, want: mirror.StateMirroring},
		"limited":         {event: func(p *progress) { p.delayed(time.Time{}, later) }, want: mirror.StateMirroring},
		"paused":          {event: func(*progress) {}, paused: true, want: mirror.StatePaused},
	} {
		p := progress{condition: condition{observed: observed{sourceEnd: 10}, following: true, activeAt: start}}
		c.event(&p)
		s := p.load().status(assignment{phase: mirror.Mirroring, paused: c.paused}, nil, later)
		if s.State != c.want || s.State == mirror.StateRetrying && s.ErrorMs != later.Sub(start).Milliseconds() {
			t.Errorf("%s: status %+v, want state %s", name, s, c.want)
		}
	}
}
