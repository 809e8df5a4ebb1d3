//go:build processes

package quorum

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

// moveMetadata follows the manual. If interrupt is not nil, it turns the finished move into the state after a crash, and the move is repeated.
func (s *operator) moveMetadata(n *cluster.Node, interrupt func(from, to string)) {
	s.t.Helper()
	to := filepath.Join(s.t.TempDir(), "metadata")
	command, refusal := []string{"storage", "move-metadata", "-c", n.PropertiesFile()}, []string{"kvorum storage move-metadata"}
	n.AddProperties(s.t, map[string]string{"metadata.log.dir": to})
	s.expectFailure([]string{"in use by another process"}, command...)
	n.Stop(s.t)
	s.must(append(command, "--dry-run")...)
	s.expectFailure(refusal, "server", "--config", n.PropertiesFile())
	s.expectFailure(refusal, "storage", "format", "-c", n.PropertiesFile(), "-t", readMeta(s.t, n).ClusterID, "--ignore-formatted", "--initial-controllers",
		"1@localhost:9093:"+readMeta(s.t, n).DirectoryID.String())
	s.must(command...)
	if interrupt != nil {
		interrupt(n.DataDir(), to)
		s.expectFailure(refusal, "server", "--config", n.PropertiesFile())
	}
	s.must(command...)
	if left, _ := filepath.Glob(filepath.Join(n.DataDir(), nodedir.MetadataDir+"*")); len(left) > 0 {
		s.t.Errorf("the old directory still has %v", left)
	}
	n.Start(s.t)
	n.WaitReady(s.ctx, s.t)
}

func TestMetadataLogMovesToItsOwnDirectory(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := cluster.StartSeparate(ctx, t, cluster.Options{Size: 1}, 1, nil)
	s, brokers := newOperator(ctx, t, c), " -b "+c.Bootstrap()[0]
	s.Must(ctx, "kvorum topic create orders --partitions 1 --replicas 1"+brokers+" && seq 3 | kvorum topic produce orders"+brokers)
	s.moveMetadata(s.node(0), func(from, to string) { // The original is retired, and the copy is not installed yet.
		s.NoError(os.Rename(filepath.Join(to, nodedir.MetadataDir), filepath.Join(to, nodedir.IncomingMetadataDir)))
		s.NoError(os.Mkdir(filepath.Join(from, nodedir.RetiredMetadataDir), 0o700))
		s.NoError(os.WriteFile(filepath.Join(from, nodedir.RetiredMetadataDir, nodedir.MoveTargetFile), []byte(to), 0o600))
	})
	s.moveMetadata(c.Brokers[0], nil)
	s.AwaitHealthy(ctx, brokers)
	s.Await(ctx, "kvorum topic consume orders -o :end -f '<%v>'"+brokers, "<1><2><3>")
}

// All log directories get new IDs during one full stop, so no replica remains eligible and the controller must compare the logs.
func TestCombinedNodesKeepTheirRecordsWhenTheirMetadataLogsMove(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	for _, n := range d.Nodes {
		to, voter := filepath.Join(t.TempDir(), "metadata"), readMeta(t, n).DirectoryID
		n.Stop(t)
		n.AddProperties(t, map[string]string{"metadata.log.dir": to})
		d.Must(d.ctx, "cd "+n.Dir+" && kvorum storage move-metadata -c server.properties")
		if moved, err := nodedir.ReadMeta(to); err != nil || moved.DirectoryID != voter || readMeta(t, n).DirectoryID == voter {
			t.Errorf("only the metadata log directory must have the voter's ID %s: got %+v, %v", voter, moved, err)
		}
	}
	for _, n := range d.Nodes {
		n.Start(t)
	}
	d.AwaitHealthy(d.ctx)
	d.checkRecords()
}
