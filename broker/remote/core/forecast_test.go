package core

import "testing"

func TestDiskForecastUsesTheRecentRate(t *testing.T) {
	var f DiskForecast
	for _, c := range []struct {
		atMs, free int64
		wantMs     float64
		filling    bool
	}{
		{0, 1000, 0, false},
		{forecastWindowMs, 1000, 0, false},
		{2 * forecastWindowMs, 500, forecastWindowMs, true},
		{3 * forecastWindowMs, 600, 0, false},
		{4 * forecastWindowMs, -1, 0, true},
	} {
		f.Record(c.atMs, c.free)
		if ms, filling := f.FullInMs(); ms != c.wantMs || filling != c.filling {
			t.Errorf("at %d ms: full in %v ms (%v), want %v (%v)", c.atMs, ms, filling, c.wantMs, c.filling)
		}
	}
}
