package randomized

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

// recordsTopic receives the produced records. It is created before the load starts.
const recordsTopic = cluster.LoadTopic

const (
	partitions = 3
	// operationTimeout limits one client operation. After a timeout, the outcome is unknown (history.Maybe).
	operationTimeout = 20 * time.Second
	// pause is the delay between a client's operations. It keeps the load light, because several JVMs share two cores.
	pause = 20 * time.Millisecond
)

// startTraffic creates recordsTopic and starts the load. It runs until Finish is called or the test ends.
func startTraffic(t *testing.T, bootstrap []string) *cluster.Load {
	t.Helper()
	client := cluster.NewLoadClient(t, kgo.SeedBrokers(bootstrap...), kgo.RequestTimeoutOverhead(5*time.Second))
	cluster.CreateTopic(t.Context(), t, kadm.NewClient(client), partitions, 3, cluster.MinISR(2), recordsTopic)
	return cluster.StartLoad(t.Context(), t, client, pause, operationTimeout)
}

// awaitAcksAfter waits until a topic creation and a record that were sent after moment have been acknowledged. It polls often, because the tests report
// the time that it takes.
func (w *killTest) awaitAcksAfter(moment time.Time) {
	w.t.Helper()
	for start := time.Now(); min(w.tr.Created.Load(), w.tr.Written.Load()) <= moment.UnixNano(); time.Sleep(time.Millisecond) {
		if time.Since(start) > recoveryTimeout {
			w.t.Fatalf("no topic creation and record were acknowledged within %v; the last acknowledged ones were sent at %v and %v, want after %v",
				recoveryTimeout, time.Unix(0, w.tr.Created.Load()), time.Unix(0, w.tr.Written.Load()), moment)
		}
	}
}

// readRecords reads all records of recordsTopic.
func readRecords(ctx context.Context, t *testing.T, bootstrap string) map[history.Position]string {
	t.Helper()
	observed, err := cluster.Observe(ctx, bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	return observed.Records
}
