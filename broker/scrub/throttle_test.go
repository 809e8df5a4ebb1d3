package scrub

import (
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/background"
	"kvorum/config"
	"kvorum/internal/clock"
)

// The disk reads 500 MiB/s, and producers write a given number of bytes during each read.
func TestRateOfAPass(t *testing.T) {
	for name, c := range map[string]struct {
		requested bool
		limit     string
		produced  int
		want      int
	}{
		"periodic":                        {false, "", 0, 16},
		"periodic with producers":         {false, "", 128 << 10, 16},
		"requested":                       {true, "", 0, 500},
		"requested with producers":        {true, "", 128 << 10, 250},
		"requested with a limit":          {true, "16777216", 0, 16},
		"requested with a limit too high": {true, "1073741824", 128 << 10, 250},
	} {
		synctest.Test(t, func(t *testing.T) {
			var layers config.Layers
			if c.limit != "" {
				layers.Cluster = map[string]string{"kvorum.scrub.bytes.per.second": c.limit}
			}
			s := background.New(background.Config{Clock: clock.System})
			th, reads := newThrottle(layers.Scrub, s), 0
			for started := time.Now(); time.Since(started) < time.Minute; reads++ {
				err := th.do(t.Context(), c.requested, func() (int64, error) {
					if time.Sleep(2 * time.Millisecond); c.produced > 0 {
						s.Produced(time.Now(), c.produced, time.Millisecond)
					}
					return 1 << 20, nil
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			if got := reads / 60; got != c.want {
				t.Errorf("%s: got %d MiB/s, want %d", name, got, c.want)
			}
		})
	}
}
