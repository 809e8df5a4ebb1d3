//go:build processes

package replication

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// TestAllReplicasAreDamagedAfterAKill damages each replica at another offset. No checkpoint covers the records, and the active segments are not flushed.
func TestAllReplicasAreDamagedAfterAKill(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	d := cluster.StartReference(ctx, t)
	d.AwaitHealthy(ctx)
	overwrite := func(path string, batch int, field int64, data ...byte) {
		const batchBytes = 100_072
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		d.NoError(err)
		defer f.Close()
		_, err = f.WriteAt(data, int64(batch)*batchBytes+field)
		d.NoError(err)
	}
	faults := map[string]func(files []string, replica int){
		"record":   func(files []string, i int) { overwrite(files[3], i, 5000, 1) },
		"epoch":    func(files []string, i int) { overwrite(files[3], i, 13, 1) },
		"header":   func(files []string, i int) { overwrite(files[3], i, 0, make([]byte, 4096)...) },
		"tail":     func(files []string, i int) { overwrite(files[3], 4-i, 5000, 1) },
		"segments": func(files []string, i int) { d.NoError(os.Remove(files[i])) },
	}
	for topic := range faults {
		createFilled(ctx, d, topic, 1, 2, 3)
		awaitComplete(ctx, t, d, topic)
	}
	for _, n := range d.Nodes {
		n.Kill()
	}
	for i, n := range d.Brokers {
		for topic, damage := range faults {
			damage(segmentFiles(n, topic), i)
		}
	}
	for _, n := range d.Nodes {
		n.Start(t)
	}
	for topic := range faults {
		awaitComplete(ctx, t, d, topic)
		d.NoError(d.NewClient(kgo.DefaultProduceTopic(topic)).ProduceSync(ctx, kgo.StringRecord("idempotent")).FirstErr())
	}
	d.AwaitHealthy(ctx)
	for topic := range faults {
		cluster.SameBytes(ctx, t, cluster.DataDirs(d.Brokers...), topic, 1)
	}
	for _, n := range d.Brokers {
		log, err := os.ReadFile(filepath.Join(n.Dir, "server.log"))
		if d.NoError(err); strings.Contains(string(log), "by fetching it from the leader") {
			t.Errorf("%s has copied a whole log", n)
		}
	}
}
