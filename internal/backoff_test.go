package internal_test

import (
	"math"
	"testing"
	"time"

	"kvorum/internal/backoff"
)

func TestDelayDoublesUpToMax(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		schedule backoff.Schedule
		want     map[int]time.Duration // by the number of failures
	}{
		{backoff.Schedule{Initial: 100, Max: 1000}, map[int]time.Duration{-1: 0, 0: 0, 1: 100, 2: 200, 4: 800, 5: 1000, 64: 1000, math.MaxInt: 1000}},
		{backoff.Schedule{Initial: 100, Max: 400}, map[int]time.Duration{3: 400, 4: 400}},
		{backoff.Schedule{Initial: 100, Max: 401}, map[int]time.Duration{3: 400, 4: 401}},
		{backoff.Schedule{Initial: 100, Max: 30}, map[int]time.Duration{1: 30, 2: 30}},
		{backoff.Schedule{Initial: 1, Max: math.MaxInt64}, map[int]time.Duration{63: 1 << 62, 64: math.MaxInt64, 65: math.MaxInt64}},
		{backoff.Schedule{Max: 1000}, map[int]time.Duration{1: 0, 100: 0}},
	} {
		for failures, want := range c.want {
			if got := c.schedule.Delay(failures); got != want {
				t.Errorf("%+v: delay after %d failures is %v, want %v", c.schedule, failures, got, want)
			}
		}
	}
}

func TestJitterShortensDelayByUpToHalf(t *testing.T) {
	t.Parallel()
	s := backoff.Schedule{Initial: time.Second, Max: 4 * time.Second}
	for random, want := range map[float64]time.Duration{0: 4 * time.Second, 0.5: 3 * time.Second, 1: 2 * time.Second} {
		if got := s.Jittered(10, random); got != want {
			t.Errorf("delay for random value %v is %v, want %v", random, got, want)
		}
	}
}
