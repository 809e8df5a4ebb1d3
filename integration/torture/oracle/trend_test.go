//go:build linux

package oracle

import (
	"testing"
	"time"
)

func TestOnlyLastingGrowthFails(t *testing.T) {
	for name, c := range map[string]struct {
		atMinute func(int) int
		grows    bool
	}{
		"constant":                 {func(int) int { return 1000 }, false},
		"warming up":               {func(m int) int { return 100 * min(m, 8) }, false},
		"late peaks":               {func(m int) int { return 100 + 100*m*(m%2) }, false},
		"leak, and an erased disk": {func(m int) int { return 100 * m * min(1, m%17) }, true},
		"leak":                     {func(m int) int { return 100 + 100*m }, true},
	} {
		series := trend{slack: 50}
		for m := range 20 {
			series.samples = append(series.samples, sample{time.Duration(m) * time.Minute, float64(c.atMinute(m))})
		}
		if err := series.levelsOff(); (err != nil) != c.grows {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
