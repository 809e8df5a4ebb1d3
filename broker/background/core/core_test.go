package core

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

var (
	epoch  = time.Unix(1_800_000_000, 0)
	upload = Flow{Kind: Upload}
)

// model is a broker on which time passes in steps of a millisecond. Rates are in kB per step, which equals MB/s.
type model struct {
	core     Core
	now      time.Time
	produced int64
	// work holds the kB that each flow has processed.
	work map[Flow]int
}

func newModel() *model { return &model{now: epoch, work: map[Flow]int{}} }

// step lets each flow work unless it must wait, and then lets the producers write at the rate that the running work leaves them.
func (m *model) step(speeds map[Flow]int, producers func(working bool) int) (working bool) {
	m.core.Advance(m.now, m.produced)
	for flow, speed := range speeds {
		if m.core.Delay(m.now, flow) == 0 {
			m.core.Charge(flow, speed*1000)
			m.work[flow] += speed
			working = true
		}
	}
	m.produced += int64(producers(working)) * 1000
	m.now = m.now.Add(time.Millisecond)
	return working
}

const steps = 20_000

func (m *model) run(speeds map[Flow]int, producers func(working bool) int) *model {
	for range steps {
		m.step(speeds, producers)
	}
	return m
}

func (m *model) rate(flow Flow) float64 { return float64(m.work[flow]) / steps }

func steady(rate int) func(bool) int { return func(bool) int { return rate } }

func TestThroughputOfWork(t *testing.T) {
	for name, c := range map[string]struct {
		produced, speed int
		want            float64
	}{
		"without producers":                    {0, 700, 700},
		"with light producers":                 {1, 700, 692},
		"with moderate producers":              {10, 700, 608},
		"with heavy producers":                 {50, 700, 350},
		"if half is less than its share":       {100, 300, 200},
		"if it is barely above its share":      {100, 210, 200},
		"if it is slower than its share":       {100, 150, 150},
		"if a throttle holds it below a share": {100, 10, 10},
	} {
		got := newModel().run(map[Flow]int{upload: c.speed}, steady(c.produced)).rate(upload)
		if math.Abs(got-c.want) > c.want/50 {
			t.Errorf("%s: got %.0f MB/s, want %.0f", name, got, c.want)
		}
	}
}

func TestSaturatedProducersKeepHalfHoweverManyFlowsRun(t *testing.T) {
	const alone, crowdedOut = 100, 10
	for _, followers := range []kafka.BrokerID{1, 2, 3} {
		speeds := map[Flow]int{}
		for id := range followers {
			speeds[Flow{Recovery, id}] = 1000 / int(followers)
		}
		m := newModel().run(speeds, func(working bool) int {
			if working {
				return crowdedOut
			}
			return alone
		})
		if got := m.produced / 1000 / steps; got < alone/2 {
			t.Errorf("%d followers: the producers wrote %d of %d MB/s", followers, got, alone)
		}
	}
}

func TestSlowFollowerDoesNotWaitForAFastOne(t *testing.T) {
	slow, fast := Flow{Reassignment, 1}, Flow{Reassignment, 2}
	m := newModel().run(map[Flow]int{slow: 120, fast: 700}, steady(100))
	if m.rate(slow) != 120 || m.rate(fast) > 360 {
		t.Errorf("got %.0f and %.0f MB/s", m.rate(slow), m.rate(fast))
	}
}

func TestWorkRunsInTheSecondHalfOfEveryPeriod(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var c Core
		var produced int64
		now := epoch
		for range 200 {
			now = now.Add(time.Duration(rapid.Int64Range(-int64(Period)/4, int64(Period)).Draw(t, "elapsed"))) // The clock can be set back.
			produced += rapid.Int64Range(0, 1<<30).Draw(t, "produced")
			flow := Flow{Kind: Kind(rapid.IntRange(0, 1).Draw(t, "kind"))}
			c.Advance(now, produced)
			c.Charge(flow, rapid.IntRange(0, 1<<33).Draw(t, "bytes"))
			if delay, left := c.Delay(now, flow), max(Period/2-now.Sub(now.Truncate(Period)), 0); delay < 0 || delay > left {
				t.Fatalf("got a delay of %v, but the first half of the period ends in %v", delay, left)
			}
		}
	})
}

func TestWorkKeepsItsShareAtAnySteadyLoad(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		produced, speed := rapid.IntRange(0, 500).Draw(t, "produced"), rapid.IntRange(1, 2000).Draw(t, "speed")
		got := newModel().run(map[Flow]int{upload: speed}, steady(produced)).rate(upload)
		if want := float64(max(speed/2, min(speed, shareFactor*produced))); got < 0.99*want {
			t.Fatalf("got %.1f MB/s, want at least %.0f", got, want)
		}
	})
}

func TestPausesEndOnePeriodAfterTheProducersStop(t *testing.T) {
	speeds := map[Flow]int{upload: 700}
	m := newModel().run(speeds, steady(100))
	for i := range steps {
		if !m.step(speeds, steady(0)) && time.Duration(i)*time.Millisecond >= Period {
			t.Fatalf("the work waits after %d ms", i)
		}
	}
}

func TestWritesOfAnIdleTimeDoNotDelayLaterWork(t *testing.T) {
	m := newModel().run(map[Flow]int{upload: 700}, steady(100))
	later := m.now.Add(time.Minute)
	if m.core.Advance(later, m.produced+1000); m.core.Delay(later, upload) != 0 || len(m.core.flows) != 0 {
		t.Errorf("got %+v", m.core)
	}
}

func TestIdleFlowsAreForgotten(t *testing.T) {
	m := newModel().run(map[Flow]int{upload: 700, {Recovery, 1}: 1}, steady(100)).run(nil, steady(100))
	if len(m.core.flows) != 0 {
		t.Errorf("got %+v", m.core.flows)
	}
}

func TestConcurrentWaitsCountOnce(t *testing.T) {
	m := newModel().run(map[Flow]int{{Recovery, 1}: 600, {Recovery, 2}: 400, upload: 1}, steady(70))
	if got, want := m.core.Delayed(Recovery), steps*time.Millisecond/2-MaxPause; got != want || m.core.Delayed(Upload) != 0 {
		t.Errorf("got %v and %v, want %v and 0", got, m.core.Delayed(Upload), want)
	}
	if got := m.core.PausedRate(Recovery); math.Round(got) != 500e6 || m.core.PausedRate(Upload) != 0 {
		t.Errorf("got rates of %v and %v", got, m.core.PausedRate(Upload))
	}
}
