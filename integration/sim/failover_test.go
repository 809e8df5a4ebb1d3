package sim

import (
	"maps"
	"testing"

	"kvorum/internal/kafka"
)

// runFor runs the world for the given simulated time.
func (w *World) runFor(ms int64) {
	for until := w.now + ms; w.now < until; w.step++ {
		w.randomStep()
	}
}

// TestLastingFaultsSettle checks that every partition accepts writes again before replica.lag.time.max.ms has passed, and that leadership then stays put
// although the fault continues and the leader balancing runs.
func TestLastingFaultsSettle(t *testing.T) {
	for _, kind := range []FaultKind{CutBrokerLink, CutOffFromBrokers, StallDisk, FillDisk, AccuseFalsely} {
		t.Run(faultNames[kind], func(t *testing.T) {
			for victim := range brokerCount {
				w := New(uint64(victim), Plan{Deaths: true, FastFailover: true})
				w.begin()
				end := w.inject(Fault{Kind: kind, A: victim})
				w.runFor(3000)
				committed := map[kafka.TopicPartition]kafka.Offset{}
				for _, name := range names() {
					committed[name] = w.oracle.logs[name].end
				}
				w.runFor(2500)
				for name, before := range committed {
					if w.oracle.logs[name].end == before {
						t.Errorf("victim %d: %s accepts no writes%s", victim, name, w.describe())
					}
				}
				leaders := maps.Clone(w.oracle.leaders)
				if w.runFor(15_000); !maps.Equal(leaders, w.oracle.leaders) {
					t.Errorf("victim %d: leaders changed from %v to %v", victim, leaders, w.oracle.leaders)
				}
				end()
				w.heal()
			}
		})
	}
}

// TestWrongSuspicionThenDiskLoss checks that with min.insync.replicas=1, two wrong suspicions in a row and the loss of any one disk lose no record.
func TestWrongSuspicionThenDiskLoss(t *testing.T) {
	for seed := range 3 * brokerCount {
		w := New(uint64(seed), fullStopPlan(uint64(seed), Plan{FastFailover: true}))
		w.begin()
		first := w.inject(Fault{Kind: AccuseFalsely, A: seed / brokerCount})
		w.runFor(8000)
		first()
		second := w.inject(Fault{Kind: AccuseFalsely, A: seed / brokerCount, B: 1})
		w.runFor(3000)
		b := w.brokers[seed%brokerCount]
		w.lose(b, func() {
			b.losePower()
			b.replaceDisk()
		})
		if w.coverage["broker demoted"] == 0 || w.coverage["records lost on every disk"] > 0 {
			t.Errorf("seed %d: want a demotion and no lost records, got:\n%s", seed, w.coverage)
		}
		second()
		w.heal()
	}
}
