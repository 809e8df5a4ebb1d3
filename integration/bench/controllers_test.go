//go:build processes

package bench

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// controllers is a running quorum of one implementation.
type controllers struct {
	side side
	*cluster.Quorum
}

func (c controllers) implementation() side { return c.side }

func (c controllers) processes() (all []running) {
	for _, n := range c.Controllers {
		all = append(all, n.(running))
	}
	return all
}

// TestControllers compares the topic creation rate and the failover time of three controllers with Apache Kafka's. The brokers are stubs, and the
// requests go directly to the active controller. The kills come last, because a restarted JVM is cold again.
func TestControllers(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	var both []controllers
	for _, s := range availableSides(t) {
		q := s.format(t, cluster.Options{Size: 3})
		q.Start(t.Context(), t)
		brokers(t, q)
		both = append(both, controllers{s, q})
	}
	addresses := func(c controllers) []string { return c.Addresses }
	compareCreation(t, both, nodeWarmup, 3, addresses, 64, 1)
	for _, c := range both {
		failover(t, c.side, "Active controller killed, until a topic is created", c.Quorum, sizes.kills[c.side])
	}
}

// names counts the generated topic names, which keeps them unique within the run.
var names atomic.Int64

func name() string { return fmt.Sprintf("topic-%d", names.Add(1)) }

// failover kills the active controller the given number of times and records the failover times.
func failover(t *testing.T, s side, row string, q *cluster.Quorum, kills int) {
	t.Helper()
	var took []time.Duration
	for range kills {
		awaitIdleNodes(t, controllers{s, q}.processes()) // the next election needs the controller that was just restarted
		took = append(took, kill(t, q))
	}
	noteSpread(t, s, row, took)
}

// kill kills the active controller and returns the time until the remaining controllers create a topic. It restarts the controller before it returns.
func kill(t *testing.T, q *cluster.Quorum) time.Duration {
	t.Helper()
	active := q.Active(t.Context(), t)
	left := slices.Delete(slices.Clone(q.Addresses), active, active+1)
	started := time.Now()
	q.Controllers[active].Kill()
	if err := createAnywhere(t, left, started); err != nil {
		t.Fatalf("create a topic after killing the active controller: %v", err)
	}
	took := time.Since(started)
	q.Controllers[active].Start(t)
	q.Controllers[active].WaitReady(t.Context(), t)
	return took
}

// createAnywhere tries the controllers in rotation until one of them creates a topic.
func createAnywhere(t *testing.T, addresses []string, started time.Time) (err error) {
	topic, conns := name(), make([]*broker.Conn, len(addresses))
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}()
	for i := 0; time.Since(started) < time.Minute; i = (i + 1) % len(addresses) {
		if conns[i] == nil {
			if conns[i], err = broker.Dial(t.Context(), addresses[i], "bench"); err != nil {
				conns[i] = nil
				continue
			}
		}
		err = create(conns[i], topic, 1, 5*time.Second)
		var known *kerr.Error
		switch {
		case err == nil || errors.Is(err, kerr.TopicAlreadyExists): // an earlier attempt may have succeeded despite its error
			return nil
		case !errors.As(err, &known):
			conns[i].Close()
			conns[i] = nil
		}
		time.Sleep(time.Millisecond)
	}
	return err
}
