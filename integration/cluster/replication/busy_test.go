//go:build processes

package replication

import (
	"cmp"
	"context"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/process"
	"kvorum/internal/testkit/testtier"
)

// busyProcesses is the number of CPU-bound processes, and thus the machine's load average after a few minutes.
const busyProcesses = 20

// TestBusyMachineFencesNoBroker starves the brokers of CPU time, so that they are slow but alive. No broker may be fenced as hanging, as dead or for an
// expired session.
func TestBusyMachineFencesNoBroker(t *testing.T) {
	testtier.Soak(t, "KVORUM_BUSY")
	length, err := time.ParseDuration(cmp.Or(os.Getenv("KVORUM_BUSY"), "1h"))
	if err != nil {
		t.Fatalf("invalid KVORUM_BUSY: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), length+30*time.Minute)
	defer cancel()
	d := startFencing(ctx, t, nil)
	d.awaitMonitored(ctx, t)
	writer := d.NewClient(kgo.DefaultProduceTopic("t"))
	for range busyProcesses {
		defer process.Start(t, process.Spec{Name: "busy loop", Path: "sh", Args: []string{"-c", "while :; do :; done"}, Log: os.DevNull}).Kill()
	}
	records := 0
	for started := time.Now(); time.Since(started) < length; time.Sleep(10 * time.Millisecond) {
		cluster.Produce(ctx, t, writer, &kgo.Record{Value: []byte("record")})
		records++
	}
	hung, died, expired := d.logged(t, hanging), d.logged(t, onDeath), d.logged(t, bySession)
	if hung+died+expired > 0 {
		t.Errorf("live brokers were fenced: %d as hanging, %d as dead, %d for an expired session", hung, died, expired)
	}
	t.Logf("%d records acknowledged in %v, alongside %d CPU-bound processes", records, length, busyProcesses)
}
