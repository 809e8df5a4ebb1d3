//go:build processes

package quorum

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

// TestLateBrokerKeepsItsMetadataFromEmptyControllers starts two brokers after the empty controller has deleted the start of its log, so that it offers
// them a snapshot. The operator moves one broker to the new cluster, and then recovers the first cluster from the other.
func TestLateBrokerKeepsItsMetadataFromEmptyControllers(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := newOperator(ctx, t, cluster.StartSeparate(ctx, t, cluster.Options{Size: 1}, 2, nil))
	first, only, late, moved := s.status(1), s.node(0), s.Brokers[0], s.Brokers[1]
	atLate, atMoved := " -b "+s.Bootstrap()[0], " -b "+s.Bootstrap()[1]
	s.Must(ctx, "kvorum topic create orders --partitions 1 --replicas 2"+atLate+" && seq 3 | kvorum topic produce orders"+atLate)
	moved.Stop(t)
	only.Kill()
	late.Kill()

	only.Properties["metadata.log.max.snapshot.interval.ms"] = "500"
	only.Properties["metadata.max.retention.ms"] = "1000"
	only.Properties["metadata.max.idle.interval.ms"] = "10"
	s.startReformatted(only, first)
	only.WaitReady(ctx, t)
	s.WaitUntil("the new log starts after the end of the brokers' logs", func() bool {
		snapshots, _ := filepath.Glob(filepath.Join(only.DataDir(), nodedir.MetadataDir, "*.checkpoint"))
		return len(snapshots) > 0 && filepath.Base(snapshots[0]) > "00000000000000000500"
	})
	only.Stop(t)
	only.Start(t)
	late.Start(t)
	awaitLog(ctx, t, late, "does not descend from this broker's history")

	s.NoError(os.Rename(filepath.Join(moved.DataDir(), nodedir.MetadataDir), filepath.Join(t.TempDir(), "old")))
	moved.Start(t)
	awaitLog(ctx, t, moved, "does not descend from this broker's history") // The journal of its log directory still has the ID.
	moved.Stop(t)
	s.must("storage", "forget-history", moved.DataDir())
	moved.Start(t)
	s.Await(ctx, "kvorum cluster health"+atMoved, "has metadata that the controllers have never had")
	if out := s.Must(ctx, "kvorum cluster brokers -o json"+atMoved); strings.Contains(out, strings.Split(s.Bootstrap()[0], ":")[1]) {
		t.Errorf("the late broker has registered with the empty controller:\n%s", out)
	}
	if strays, _ := filepath.Glob(filepath.Join(late.DataDir(), "*-stray")); len(strays) > 0 {
		t.Errorf("the late broker's logs have become strays: %v", strays)
	}

	cluster.Kill(moved, only, late)
	cluster.RemoveInUse(t, only.DataDir())
	s.must("quorum", "recover", "execute", "--to", filepath.Join(s.Dir, "new"), late.DataDir())
	s.must("storage", "format", "-c", only.PropertiesFile(), "--import", filepath.Join(s.Dir, "new", "1"))
	only.Start(t)
	late.Start(t)
	s.Await(ctx, "kvorum topic consume orders -o :end -f '<%v>'"+atLate, "<1><2><3>")
}
