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
	"kvorum/snapshot"
)

// TestControllers measures three controllers with three bench brokers. The
// requests go to the active controller's listener.
func TestControllers(t *testing.T) {
	bench(t, func(t *testing.T, s side, format func(cluster.Options) *cluster.Quorum) {
		q := format(cluster.Options{Size: 3})
		q.Start(t.Context(), t)
		brokers(t, q)
		memory(t, s, q)
		q.Active(t.Context(), t)
		creation(t, s, q, 1, sizes.one)
		creation(t, s, q, 64, sizes.many)
		largeCall(t, s, q, 9000)
		largeCall(t, s, q, 20_000)
		spurious(t, s, "elections without a kill under load", q, sizes.quiet)
		failover(t, s, "active killed to the next topic created, min / p50 / worst", q, sizes.kills[s])
	})
}

// memory reads the active controller's resident memory when it has had nothing
// to do but heartbeats for a while.
func memory(t *testing.T, s side, q *cluster.Quorum) {
	t.Helper()
	time.Sleep(sizes.idle)
	noteResident(t, s, "active controller resident, idle", "60 MiB", q.Controllers[q.Active(t.Context(), t)].(running))
}

// names makes topic names that no other benchmark of the run has.
var names atomic.Int64

func name() string { return fmt.Sprintf("topic-%d", names.Add(1)) }

// creation creates topics of one partition on three brokers for a while, over as
// many connections as there may be requests outstanding.
func creation(t *testing.T, s side, q *cluster.Quorum, outstanding int, d time.Duration) {
	t.Helper()
	r := createTopics(t, q.Addresses, 3, outstanding, d, 1<<30)
	target, p50 := "", "3 ms"
	if outstanding > 1 {
		target, p50 = "5,000/s", ""
	}
	r.note(t, s, fmt.Sprintf("topics created, %d outstanding", outstanding), target, p50)
}

// largeCall creates topics of many partitions, each in one call.
func largeCall(t *testing.T, s side, q *cluster.Quorum, partitions int32) {
	t.Helper()
	row, target := fmt.Sprintf("one topic of %d partitions", partitions), ""
	if partitions == 20_000 {
		target = "1 s"
	}
	c := client{addresses: q.Addresses}
	defer c.close()
	var took []time.Duration
	for range sizes.calls {
		topic, start := name(), time.Now()
		err := c.do(t.Context(), func(conn *broker.Conn) error { return create(conn, topic, partitions, callPatience) })
		if refused := (*refusal)(nil); errors.As(err, &refused) {
			note(t, s, row, target, 0, "refused: "+refused.message)
			return
		}
		if err != nil {
			t.Fatalf("create a topic of %d partitions: %v", partitions, err)
		}
		took = append(took, time.Since(start))
		err = c.do(t.Context(), func(conn *broker.Conn) error { return remove(conn, topic) })
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) { // an election took the answer
			t.Fatalf("delete a topic of %d partitions: %v", partitions, err)
		}
	}
	noteDuration(t, s, row, target, quantile(took, 0.5))
}

// spurious creates and deletes topics for a while and counts the epochs that
// begin although nobody killed a controller.
func spurious(t *testing.T, s side, row string, q *cluster.Quorum, d time.Duration) {
	t.Helper()
	watch := client{addresses: q.Addresses}
	defer watch.close()
	before, began := watch.quorum(t).LeaderEpoch, time.Now()
	topics := churn(t, q, d)
	note(t, s, row, "0 in 10 minutes", 0, fmt.Sprintf("%d in %v, %d topics created and deleted",
		watch.quorum(t).LeaderEpoch-before, time.Since(began).Round(time.Second), topics))
}

// churn creates and deletes topics for a while, and returns how many.
func churn(t *testing.T, q *cluster.Quorum, d time.Duration) int64 {
	const clients = 16
	var wait sync.WaitGroup
	var topics atomic.Int64
	began := time.Now()
	for range clients {
		wait.Go(func() {
			c := client{addresses: q.Addresses}
			defer c.close()
			for time.Since(began) < d {
				topic := name()
				err := c.do(t.Context(), func(conn *broker.Conn) error { return create(conn, topic, 1, callPatience) })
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

// TestFailoverWithMostToRead has kvorum's kills of TestControllers where they take longest: just before a snapshot
// is due, so that each controller that is started again has the longest log to read.
func TestFailoverWithMostToRead(t *testing.T) {
	q := kvorum.format(t, cluster.Options{Size: 3})
	q.Start(t.Context(), t)
	brokers(t, q)
	q.Active(t.Context(), t)
	createTopics(t, q.Addresses, 3, 64, sizes.many, 100_000)
	for unsaved(t, q) < sizes.unsaved {
		churn(t, q, 100*time.Millisecond)
	}
	var took []time.Duration
	for range sizes.kills[kvorum] {
		took = append(took, kill(t, q))
	}
	if left := unsaved(t, q); full && left < sizes.unsaved { // a small quorum may make one at any time
		t.Fatalf("a snapshot was made meanwhile: %d records follow it", left)
	}
	t.Logf("active killed to the next topic created, min / p50 / worst: %v / %v / %v (%d)",
		short(slices.Min(took)), short(quantile(took, 0.5)), short(slices.Max(took)), len(took))
}

// unsaved counts the records that follow the newest snapshot of any controller.
func unsaved(t *testing.T, q *cluster.Quorum) int64 {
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

// failover kills the active controller and creates a topic on what is left.
func failover(t *testing.T, s side, row string, q *cluster.Quorum, kills int) {
	t.Helper()
	var took []time.Duration
	for range kills {
		took = append(took, kill(t, q))
	}
	noteSpread(t, s, row, "worst 0.6 s", took)
}

// kill kills the active controller, and starts it again when a topic was created without it. It returns how long that took.
func kill(t *testing.T, q *cluster.Quorum) time.Duration {
	t.Helper()
	active := q.Active(t.Context(), t)
	left := slices.Delete(slices.Clone(q.Addresses), active, active+1)
	began := time.Now()
	q.Controllers[active].Kill()
	if err := createAnywhere(t, left, began); err != nil {
		t.Fatalf("after the active controller was killed: %v", err)
	}
	took := time.Since(began)
	q.Controllers[active].Start(t)
	q.Controllers[active].WaitReady(t.Context(), t)
	return took
}

// createAnywhere asks one controller after the other until one creates a topic.
func createAnywhere(t *testing.T, addresses []string, began time.Time) (err error) {
	topic, conns := name(), make([]*broker.Conn, len(addresses))
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}()
	for i := 0; time.Since(began) < time.Minute; i = (i + 1) % len(addresses) {
		if conns[i] == nil {
			if conns[i], err = broker.Dial(t.Context(), addresses[i], "bench"); err != nil {
				conns[i] = nil
				continue
			}
		}
		err = create(conns[i], topic, 1, 5*time.Second)
		var known *kerr.Error
		switch {
		case err == nil || errors.Is(err, kerr.TopicAlreadyExists): // of an attempt that was answered otherwise
			return nil
		case !errors.As(err, &known):
			conns[i].Close()
			conns[i] = nil
		}
		time.Sleep(time.Millisecond)
	}
	return err
}
