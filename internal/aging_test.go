package internal_test

import (
	"testing"
	"time"

	"kvorum/internal/aging"
)

func TestCompressPreservesOrder(t *testing.T) {
	t.Parallel()
	var previous time.Duration
	for d := time.Millisecond; d < 10_000*time.Hour; d += d / 50 {
		got := aging.Compress(d)
		if got < previous || got > min(d, 90*time.Second) {
			t.Fatalf("Compress(%v) = %v, after %v for a shorter age", d, got, previous)
		}
		previous = got
	}
	if day, week := aging.Compress(24*time.Hour), aging.Compress(7*24*time.Hour); day != aging.CompressedDay || week != aging.CompressedWeek {
		t.Errorf("a day becomes %v and a week %v", day, week)
	}
}

func TestDisabledByDefault(t *testing.T) {
	t.Parallel()
	if aging.Scale(time.Hour) != time.Hour || aging.ScaleMs(60_000) != 60_000 || aging.Size[int64](2, 1) != 2 {
		t.Error("values are scaled although aging is not enabled")
	}
}
