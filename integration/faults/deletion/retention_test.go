//go:build processes

package deletion

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// Node 3 restarts with its last metadata while no controller can tell it that the retention was raised.
func TestIsolatedNodeWaitsForAConfirmation(t *testing.T) {
	b := format(t, cluster.Binary(t))
	for _, n := range b.Nodes {
		n.AddProperties(t, map[string]string{"log.initial.task.delay.ms": "3600000"})
	}
	b.start("-c retention.ms=1000")
	values := b.fill(1000, time.Now().Add(-time.Hour))
	b.On(b.faulty).Await(b.ctx, "cat data/replication-offset-checkpoint", topic+" 0 1000") // Retention spares what is not known to be committed.
	b.faulty.Kill()
	b.Eventually("the retention is raised", func(ctx context.Context) error {
		_, err := b.Run(ctx, "kvorum topic alter-config "+topic+" --set retention.ms=-1")
		return err
	})
	for _, n := range b.Nodes[:2] {
		n.Pause()
	}
	b.faulty.AddProperties(t, map[string]string{"log.initial.task.delay.ms": "500"})
	b.faulty.Start(t)
	b.Eventually("node 3 reports that retention waits", func(context.Context) error { return b.logged("retention and compaction wait for a controller") })
	for _, n := range b.Nodes[:2] {
		n.Resume()
	}
	b.verify(values)
}

// Node 3 applies the retention of the other nodes instead of the one in its server.properties.
func TestOutdatedDefaultRetentionDeletesNothing(t *testing.T) {
	b := format(t, cluster.Binary(t))
	b.faulty.AddProperties(t, map[string]string{"log.retention.ms": "1"})
	b.start("")
	values := b.fill(1000, time.Now())
	b.Await(b.ctx, "kvorum cluster health", `differ in log.retention.ms: "1" on broker 3`)
	for range 2 {
		b.awaitRetentionCheck(b.faulty)
	}
	b.verify(values)
}

// Node 3 deletes its own records under its dynamic config, and fetches them again once that is removed.
func TestOneBrokersDynamicRetentionStaysOnItsNode(t *testing.T) {
	b := format(t, cluster.Binary(t))
	b.start("")
	values := b.fill(1000, time.Now())
	b.Must(b.ctx, "kvorum cluster config set --broker 3 log.retention.ms=1 --yes")
	b.Eventually("node 3 has applied its retention", func(context.Context) error { return b.logged("deleted segments due to retention") })
	b.Await(b.ctx, "kvorum cluster health", "its default retention is shorter")
	b.Must(b.ctx, "kvorum cluster config delete --broker 3 log.retention.ms")
	b.awaitRepair()
	b.verify(values)
}

func TestBackfillIsRetained(t *testing.T) {
	b := format(t, cluster.Binary(t))
	b.start("")
	values := b.fill(1000, time.Now().Add(-30*24*time.Hour))
	for range 2 {
		b.awaitRetentionCheck(b.faulty)
	}
	b.verify(values)
}

// awaitRepair waits until node 3 has the same records on disk as the other nodes.
func (b *testbed) awaitRepair() {
	b.t.Helper()
	cluster.SameBytes(b.ctx, b.t, cluster.DataDirs(b.Nodes...), topic, 1)
}

func TestCorruptLogStartOffsetDoesNotSpread(t *testing.T) {
	// A broker reads the checkpoint only for a log that has no manifest.
	for name, onlyCheckpoint := range map[string]bool{"with the manifest": false, "with only the checkpoint": true} {
		t.Run(name, func(t *testing.T) {
			b := format(t, cluster.Binary(t)).start("")
			values := b.fill(10_000, time.Now())[1000:]
			b.Must(b.ctx, "kvorum topic trim "+topic+" --offset 1000")
			b.restartFaulty(func() {
				path := filepath.Join(b.faulty.DataDir(), "log-start-offset-checkpoint")
				text, err := os.ReadFile(path)
				if err != nil || !strings.Contains(string(text), topic+" 0 1000") {
					t.Fatalf("the checkpoint has %q: %v", text, err)
				}
				unchecked := strings.TrimSpace(string(text)) + "\n" // Apache Kafka writes no checksum.
				if err := os.WriteFile(path, []byte(strings.Replace(unchecked, " 1000", " 9000", 1)), 0o644); err != nil {
					t.Fatal(err)
				}
				if onlyCheckpoint {
					b.On(b.faulty).Must(b.ctx, "rm data/"+topic+"-0/kvorum-manifest")
				}
			})
			if onlyCheckpoint {
				b.Eventually("node 3 has fetched the records again", func(ctx context.Context) error {
					_, _ = b.Run(ctx, "kvorum partitions elect") // As the leader, it must first give up the leadership.
					return b.logged("repaired a replica that lacks its earliest records")
				})
			}
			b.verify(values)
		})
	}
}

// The log start offset checkpoint is written once a minute, and node 3 has never seen the request.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	b := format(t, cluster.Binary(t)).start("")
	values := b.fill(1000, time.Now())[600:]
	b.faulty.Stop(t)
	b.Must(b.ctx, "kvorum topic trim "+topic+" --offset 600")
	cluster.Kill(b.Nodes[:2]...)
	for _, n := range b.Nodes {
		n.Start(t)
	}
	b.verify(values)
}
