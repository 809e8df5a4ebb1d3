package bench

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
)

// TestAddController adds voters to a quorum of three controllers that is creating topics at full speed, and records the longest pause in topic
// creation during each addition. Pauses also occur without a quorum change, so it records the longest pause in an equally long interval before each
// change.
func TestAddController(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	q := kvorum.format(t, cluster.Options{Size: 3})
	q.Start(t.Context(), t)
	brokers(t, q)
	voters, joined := slices.Clone(q.Addresses), []kafka.NodeID{4, 5}
	for _, id := range joined {
		q.Join(t.Context(), t, int32(id))
	}
	l := startCreation(t, voters, 64)
	defer l.end()
	time.Sleep(sizes.many)

	access := admin.Access{Brokers: voters, Timeout: requestTimeout}
	took := 100 * time.Millisecond // duration of the previous change
	change := func(add bool, id kafka.NodeID) (before, during time.Duration) {
		t.Helper()
		plan, err := access.PlanVoterChange(t.Context(), add, id)
		if err != nil {
			t.Fatal(err)
		}
		l.longest()
		time.Sleep(took)
		before = l.longest()
		started := time.Now()
		if err := access.ChangeVoters(t.Context(), plan, true); err != nil {
			t.Fatalf("change voter %d (add=%t): %v", id, add, err)
		}
		took = time.Since(started)
		return before, l.longest()
	}
	var without, with []time.Duration
	for round := range sizes.starts {
		for _, id := range joined {
			if round > 0 {
				change(false, id)
			}
			before, during := change(true, id)
			without, with = append(without, before), append(with, during)
		}
	}
	const row = "Longest pause in topic creation, 64 in flight, "
	noteSpread(t, kvorum, row+"without a quorum change", without)
	noteSpread(t, kvorum, row+"while a controller is added", with)
}

// creationLoad creates topics continuously and tracks the longest pause between two creations.
type creationLoad struct {
	running sync.WaitGroup
	ended   atomic.Bool

	mu    sync.Mutex
	last  time.Time
	worst time.Duration
}

func startCreation(t *testing.T, addresses []string, inFlight int) *creationLoad {
	l := &creationLoad{last: time.Now()}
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
				l.created()
			}
		})
	}
	return l
}

func (l *creationLoad) created() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.worst, l.last = max(l.worst, now.Sub(l.last)), now
}

// longest returns the longest pause since the previous call.
func (l *creationLoad) longest() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	worst := max(l.worst, time.Since(l.last))
	l.worst = 0
	return worst
}

func (l *creationLoad) end() {
	l.ended.Store(true)
	l.running.Wait()
}
