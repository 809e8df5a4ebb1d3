package bench

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
	"kvorum/snapshot"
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

// TestControllers measures three controllers with three stub brokers. The requests go directly to the active controller. The kills come last,
// because a restarted JVM is cold again.
func TestControllers(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	var both []controllers
	for _, s := range availableSides(t) {
		q := s.format(t, cluster.Options{Size: 3})
		q.Start(t.Context(), t)
		brokers(t, q)
		both = append(both, controllers{s, q})
	}
	time.Sleep(sizes.idle)
	for _, c := range both {
		noteRSS(t, c.side, "RSS of the active controller after startup", c.Controllers[c.Active(t.Context(), t)].(running))
	}
	for _, c := range both {
		countElections(t, c.side, "Elections under load without a fault", c.Quorum, sizes.electionLoad)
	}
	addresses := func(c controllers) []string { return c.Addresses }
	compareCreation(t, both, nodeWarmup, 3, addresses, 64, 1)
	compareLargeTopics(t, both)
	for _, c := range both {
		failover(t, c.side, "Active controller killed, until a topic is created", c.Quorum, sizes.kills[c.side])
	}
}

// names counts the generated topic names, which keeps them unique within the run.
var names atomic.Int64

func name() string { return fmt.Sprintf("topic-%d", names.Add(1)) }

// compareLargeTopics measures the creation of one topic with many partitions. Apache Kafka rejects the larger of the two topics.
func compareLargeTopics(t *testing.T, both []controllers) {
	t.Helper()
	const row = "Creation of a topic with 9000 partitions"
	rounds := compare(t, row, both, nextWarmup, func(c controllers) (time.Duration, float64) {
		took, err := c.createAndDelete(t, 9000)
		if err != nil {
			t.Fatalf("create a topic with 9000 partitions: %v", err)
		}
		return took, took.Seconds()
	})
	for _, c := range both {
		noteDuration(t, c.side, row, quantile(rounds[c.side], 0.5))
	}
	for _, c := range both {
		const row = "Creation of a topic with 20000 partitions"
		took, err := c.createAndDelete(t, 20_000)
		if rejected := (*responseError)(nil); errors.As(err, &rejected) {
			note(t, c.side, row, 0, "rejected: "+rejected.message)
			continue
		}
		if err != nil {
			t.Fatalf("create a topic with 20000 partitions: %v", err)
		}
		noteDuration(t, c.side, row, took)
	}
}

// createAndDelete creates a topic, deletes it, and returns the duration and the error of the creation.
func (c controllers) createAndDelete(t *testing.T, partitions int32) (time.Duration, error) {
	t.Helper()
	active := client{addresses: c.Addresses}
	defer active.close()
	topic, start := name(), time.Now()
	if err := active.do(t.Context(), func(conn *broker.Conn) error { return create(conn, topic, partitions, requestTimeout) }); err != nil {
		return 0, err
	}
	took := time.Since(start)
	if err := active.do(t.Context(), func(conn *broker.Conn) error { return remove(conn, topic) }); err != nil {
		t.Fatalf("delete a topic with %d partitions: %v", partitions, err)
	}
	awaitIdleNodes(t, c.processes())
	return took, nil
}

// countElections creates and deletes topics for the duration d and counts the elections that occur without a fault.
func countElections(t *testing.T, s side, row string, q *cluster.Quorum, d time.Duration) {
	t.Helper()
	watch := client{addresses: q.Addresses}
	defer watch.close()
	before, started := watch.quorum(t).LeaderEpoch, time.Now()
	topics := churn(t, q, d)
	note(t, s, row, 0, fmt.Sprintf("%d in %v, %d topics created and deleted",
		watch.quorum(t).LeaderEpoch-before, time.Since(started).Round(time.Second), topics))
}

// churn creates and deletes topics from 16 clients for the duration d and returns the number of topics.
func churn(t *testing.T, q *cluster.Quorum, d time.Duration) int64 {
	const clients = 16
	var wait sync.WaitGroup
	var topics atomic.Int64
	started := time.Now()
	for range clients {
		wait.Go(func() {
			c := client{addresses: q.Addresses}
			defer c.close()
			for time.Since(started) < d {
				topic := name()
				err := c.do(t.Context(), func(conn *broker.Conn) error { return create(conn, topic, 1, requestTimeout) })
				if err == nil {
					err = c.do(t.Context(), func(conn *broker.Conn) error { return remove(conn, topic) })
				}
				if err == nil {
					topics.Add(1)
				}
			}
		})
	}
	wait.Wait()
	return topics.Load()
}

// TestFailoverWithLongestLogTail measures the worst case of kvorum's controller failover. It kills controllers just before a snapshot is due, so that
// each restarted controller has the longest possible log to replay.
func TestFailoverWithLongestLogTail(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	q := kvorum.format(t, cluster.Options{Size: 3})
	q.Start(t.Context(), t)
	brokers(t, q)
	q.Active(t.Context(), t)
	createTopics(t, q.Addresses, 3, 64, sizes.many, 100_000)
	for started := time.Now(); logTail(t, q) < sizes.logTail; {
		if time.Since(started) > 5*time.Minute {
			t.Fatalf("after five minutes, the log has never had %d records after its latest snapshot", sizes.logTail)
		}
		churn(t, q, 100*time.Millisecond)
	}
	var took []time.Duration
	for range sizes.kills[kvorum] {
		took = append(took, kill(t, q))
	}
	if left := logTail(t, q); full && left < sizes.logTail { // the small quorum of the smoke test can take a snapshot at any time
		t.Fatalf("a snapshot was taken during the measurement: only %d records follow it", left)
	}
	noteSpread(t, kvorum, "Active controller killed with up to 100000 topics just before a snapshot is due, until a topic is created", took)
}

// logTail returns the number of records after the latest snapshot of any controller.
func logTail(t *testing.T, q *cluster.Quorum) int64 {
	t.Helper()
	var saved int64
	for _, c := range q.Controllers {
		files, err := filepath.Glob(filepath.Join(c.(*cluster.Node).DataDir(), "__cluster_metadata-0", "*.checkpoint"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			id, _ := snapshot.ParseName(filepath.Base(file))
			saved = max(saved, int64(id.Offset))
		}
	}
	watch := client{addresses: q.Addresses}
	defer watch.close()
	return watch.quorum(t).HighWatermark - saved
}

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
