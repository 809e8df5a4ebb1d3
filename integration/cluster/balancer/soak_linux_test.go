//go:build processes

package balancer

import (
	"sync"
	"testing"
	"time"

	"kvorum/internal/testkit/testtier"
)

const (
	// quietPeriod is how long the balancer must make no move after it has converged.
	quietPeriod = 10 * time.Minute
	// maxOverBound is the accepted ratio of the bytes moved to their lower bound.
	maxOverBound = 1.2
)

// TestBalancerConvergesAndRests runs each scenario with the balancer's default configs, except for the mode and the down time. The four clusters run
// concurrently under light load, and take about 17 minutes.
func TestBalancerConvergesAndRests(t *testing.T) {
	testtier.Soak(t)
	var running sync.WaitGroup
	defer running.Wait()
	for _, s := range scenarios {
		running.Go(func() { // t.Parallel would run only one subtest for each CPU.
			t.Run(s.name, func(t *testing.T) {
				r := startRun(t, s, size{partitionBytes: 512 << 10, recordsPerSecond: 10, recordBytes: 256}, 0, "broker.down.ms=60000")
				o := r.play()
				ratio := float64(o.moved) / float64(o.bound)
				t.Logf("converged after %.0f s: copied %d replicas of %d bytes, %.2f times the lower bound; replicas %v, leaders %v",
					o.converged.Sub(o.disturbed).Seconds(), o.copies, o.moved, ratio, o.layout.replicaCounts(), o.layout.leaderCounts())
				if o.copies == 0 || ratio > maxOverBound {
					t.Errorf("moved %d bytes, want more than 0 and at most %v times the lower bound of %d", o.moved, maxOverBound, o.bound)
				}
				r.rest(o)
				r.verify()
			})
		})
	}
}

// rest checks that the balancer keeps evaluating for quietPeriod, and neither plans nor starts a move.
func (r *run) rest(o outcome) {
	for time.Since(o.converged) < quietPeriod {
		if s := r.awaitEvaluations(1); s.Plan.TotalMoves > 0 || len(s.Moving) > 0 {
			r.t.Fatalf("%v after convergence, the balancer plans %+v and moves %+v", time.Since(o.converged), s.Plan, s.Moving)
		}
		r.NoError(r.layout().movedSince(o.layout))
	}
	r.converge(func(l layout) error { return r.goal(r, l) })
}
