//go:build processes

package bench

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestCommitsFailover compares the controller failover time with the baseline. The quorum holds thousands of topics and is creating more, and one of
// the two surviving controllers has just restarted. The test fails on a statistically significant increase.
func TestCommitsFailover(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_COMMIT")
	before, now := baselineBinary(t), cluster.Binary(t)
	quorums := map[string]*cluster.Quorum{}
	for which, binary := range map[string]string{"before": before, "now": now} {
		q := cluster.FormatKvorum(t.Context(), t, cluster.Options{Size: 3, Binary: binary, ReleaseVersion: release})
		q.Start(t.Context(), t)
		brokers(t, q)
		createTopics(t, q.Addresses, 3, 64, sizes.one, 1<<30)
		quorums[which] = q
	}
	took, seconds := map[string][]time.Duration{}, map[string][]float64{}
	alternate(sizes.pairs, "now", "before", func(_ int, which string) {
		load := startCreation(t, quorums[which].Addresses, 4)
		d := kill(t, quorums[which])
		load.end()
		took[which], seconds[which] = append(took[which], d), append(seconds[which], d.Seconds())
	})
	for which, all := range took {
		noteSpread(t, kvorum, which+": active controller killed, until a topic is created", all)
		t.Logf("%s: %v", which, slices.Sorted(slices.Values(all)))
	}
	compareTimes(t, "controller failover", seconds["now"], seconds["before"])
}

// creationLoad creates topics continuously.
type creationLoad struct {
	running sync.WaitGroup
	ended   atomic.Bool
}

func startCreation(t *testing.T, addresses []string, inFlight int) *creationLoad {
	l := &creationLoad{}
	for range inFlight {
		l.running.Go(func() {
			c := client{addresses: addresses}
			defer c.close()
			for !l.ended.Load() {
				topic := name()
				err := c.do(t.Context(), func(conn *broker.Conn) error { return create(conn, topic, 1, requestTimeout) })
				if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // the response to an earlier attempt can be lost in an election
					t.Errorf("create %s: %v", topic, err)
					return
				}
			}
		})
	}
	return l
}

func (l *creationLoad) end() {
	l.ended.Store(true)
	l.running.Wait()
}
