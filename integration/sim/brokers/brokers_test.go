//go:build linux

package brokers

import (
	"fmt"
	"testing"

	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testtier"
)

// defaultSeeds is small because each seed runs every round.
const defaultSeeds = 1

func TestBrokerSeeds(t *testing.T) {
	testtier.Default(t)
	first, n := testseeds.Range(t, defaultSeeds)
	covered := map[event]bool{}
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if err := simulate(t, seed, covered); err != nil {
				t.Errorf("%v\nrepeat with KVORUM_SEED=%d KVORUM_SEEDS=1, and keep the nodes' logs with -artifacts", err, seed)
			}
		})
	}
	for _, e := range events {
		if !covered[e] && !t.Failed() {
			t.Errorf("no seed has reached %s", e)
		}
	}
}
