package sim

import (
	"testing"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
)

// runFor runs the world for the given simulated time.
func (s *simulation) runFor(ms int64) {
	for until := s.Now + ms; s.Now < until; s.Step++ {
		s.randomStep()
	}
}

// TestLastingFaultsSettle checks that every partition accepts writes again before replica.lag.time.max.ms has passed, and that leadership then stays put
// although the fault continues and the leader balancing runs.
func TestLastingFaultsSettle(t *testing.T) {
	t.Parallel()
	for _, kind := range []fault.Kind{fault.CutBrokerLink, fault.CutOffFromBrokers, fault.StallDisk, fault.FillDisk, fault.AccuseFalsely} {
		t.Run(kind.String(), func(t *testing.T) {
			for victim := range cluster.BrokerCount {
				s := newSimulation(sched.New(uint64(victim)), fault.Plan{Deaths: true, FastFailover: true})
				s.begin()
				end := s.Inject(fault.Fault{Kind: kind, A: victim})
				s.runFor(3000)
				committed := map[kafka.TopicPartition]kafka.Offset{}
				for _, name := range cluster.DataPartitions() {
					committed[name] = s.Committed(name).End
				}
				s.runFor(2500)
				for name, before := range committed {
					if s.Committed(name).End == before {
						t.Errorf("victim %d: %s accepts no writes%s", victim, name, s.Describe())
					}
				}
				elections := s.Elections()
				if s.runFor(15_000); s.Elections() != elections {
					t.Errorf("victim %d: %d further leader elections%s", victim, s.Elections()-elections, s.Describe())
				}
				end()
				s.heal()
			}
		})
	}
}

// TestWrongSuspicionThenDiskLoss checks that with min.insync.replicas=1, two wrong suspicions in a row and the loss of any one disk lose no record.
func TestWrongSuspicionThenDiskLoss(t *testing.T) {
	t.Parallel()
	for seed := range 3 * cluster.BrokerCount {
		s := newSimulation(sched.New(uint64(seed)), fault.WithFullStops(uint64(seed), fault.Plan{FastFailover: true}))
		s.begin()
		first := s.Inject(fault.Fault{Kind: fault.AccuseFalsely, A: seed / cluster.BrokerCount})
		s.runFor(8000)
		first()
		second := s.Inject(fault.Fault{Kind: fault.AccuseFalsely, A: seed / cluster.BrokerCount, B: 1})
		s.runFor(3000)
		s.Inject(fault.Fault{Kind: fault.LoseDisk, A: seed})
		if s.Count("broker demoted") == 0 || s.Count("records lost on every disk") > 0 {
			t.Errorf("seed %d: want a demotion and no lost records, got:\n%s", seed, Coverage(s.Counts()))
		}
		second()
		s.heal()
	}
}
