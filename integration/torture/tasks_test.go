package torture

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvorum/integration/torture/age"
	"kvorum/internal/periodic"
)

var allFeatures = age.Features{Tiered: true, Flushed: true, Balancer: true, Mirror: true, Hooks: true}

// scrape returns the metrics of a broker that has completed every task n times.
func scrape(n float64) map[string]float64 {
	series := map[string]float64{
		"kafka_group_coordinator_offset_expiration_total": n, `kafka_broker_topic_remote_copy_bytes_total{topic="a"}`: n, "kvorum_balancer_evaluations_total": n,
	}
	for k := range periodic.Tasks {
		series[fmt.Sprintf("%s{task=%q}", periodic.Metric, k)] = n
	}
	return series
}

func TestLongRunRequiresEveryTask(t *testing.T) {
	t.Parallel()
	var idle, unobserved age.Tasks
	idle.Observe(scrape(0))
	for _, seen := range []age.Tasks{idle, unobserved} {
		missing := seen.Incomplete(allFeatures, 20*time.Minute)
		for k := range periodic.Tasks {
			if k.String() == "" || !slices.Contains(missing, k.String()) {
				t.Errorf("task %d (%s) is not required: name it, and add it to tasks", k, k)
			}
		}
	}
}

func TestCompletionSurvivesRestart(t *testing.T) {
	t.Parallel()
	var seen age.Tasks
	seen.Observe(scrape(1))
	seen.Observe(scrape(0))
	if missing := seen.Incomplete(allFeatures, time.Hour); missing != nil {
		t.Errorf("incomplete: %v", missing)
	}
}

func TestOldBinaryOwesOnlyWhatItReports(t *testing.T) {
	t.Parallel()
	var seen age.Tasks
	seen.Observe(map[string]float64{"go_goroutines": 1})
	if missing := seen.Incomplete(age.Features{Tiered: true}, time.Hour); !slices.Equal(missing, []string{"offset_expiry", "remote_copy"}) {
		t.Errorf("incomplete: %v", missing)
	}
}
