//go:build processes

package bench

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/broker"
)

// compareCreation measures topic creation with each of the given numbers of requests in flight. The first measurement warms up within w,
// so the largest number should come first.
func compareCreation[S subject](t *testing.T, both []S, w warmup, replicas int16, addresses func(S) []string, inFlight ...int) {
	t.Helper()
	for _, n := range inFlight {
		row := fmt.Sprintf("Topic creation, %d in flight", n)
		rounds := compare(t, row, both, w, func(s S) (created, float64) {
			r := createTopics(t, addresses(s), replicas, n, sizes.one, 1<<30)
			r.deleteTopics(t, s, addresses(s))
			return r, 1e3 / r.rate()
		})
		for _, s := range both {
			of := s.implementation()
			notePerSecond(t, of, row, column(rounds[of], created.rate))
			noteLatency(t, of, row, slices.Concat(column(rounds[of], func(r created) []time.Duration { return r.took })...))
		}
		w = nextWarmup
	}
}

// created holds the names, the latencies and the duration of a run of topic creations.
type created struct {
	topics  []string
	took    []time.Duration
	elapsed time.Duration
}

func (r created) rate() float64 { return float64(len(r.topics)) / r.elapsed.Seconds() }

// deleteTopics deletes the created topics and waits for the nodes to finish that work, so that every round starts from the same state.
func (r created) deleteTopics(t *testing.T, s subject, addresses []string) {
	t.Helper()
	conn := client{addresses: addresses}
	defer conn.close()
	for topics := range slices.Chunk(r.topics, 1000) {
		if err := conn.do(t.Context(), func(b *broker.Conn) error { return remove(b, topics...) }); err != nil {
			t.Fatalf("delete the created topics: %v", err)
		}
	}
	awaitIdleNodes(t, s.processes())
}

// createTopics creates topics with one partition until the duration has passed or it has created limit topics. Each request in flight has its own
// connection to the first address that responds.
func createTopics(t *testing.T, addresses []string, replicas int16, inFlight int, length time.Duration, limit int) (r created) {
	t.Helper()
	var wait sync.WaitGroup
	took, topics := make([][]time.Duration, inFlight), make([][]string, inFlight)
	failed := make([]error, inFlight)
	started := time.Now()
	for i := range inFlight {
		wait.Go(func() {
			conn := client{addresses: addresses}
			defer conn.close()
			for len(took[i]) < limit/inFlight && time.Since(started) < length && failed[i] == nil {
				start := time.Now()
				topic := name()
				failed[i] = conn.do(t.Context(), func(b *broker.Conn) error {
					err := createReplicated(b, topic, 1, replicas, requestTimeout)
					if errors.Is(err, kerr.TopicAlreadyExists) {
						return nil // the name is unique, so the response to an earlier attempt was lost in an election
					}
					return err
				})
				took[i], topics[i] = append(took[i], time.Since(start)), append(topics[i], topic)
			}
		})
	}
	wait.Wait()
	r.elapsed = time.Since(started)
	if err := errors.Join(failed...); err != nil {
		t.Fatalf("create topics with %d requests in flight: %v", inFlight, err)
	}
	r.took, r.topics = slices.Concat(took...), slices.Concat(topics...)
	return r
}
