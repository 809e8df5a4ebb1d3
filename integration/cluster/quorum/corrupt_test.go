//go:build processes

package quorum

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

const (
	raftWAL       = "raft/*/*/logdb-0/*.log"
	storeManifest = "store/*/MANIFEST-*"
)

func metadataPath(n *cluster.Node, name string) string {
	return filepath.Join(n.DataDir(), nodedir.MetadataDir, name)
}

// repaired returns nil if the node has completed a repair of its metadata log.
func repaired(n *cluster.Node) error {
	_, err := os.Stat(metadataPath(n, "corrupt/repair.json"))
	return err
}

// flipBit damages the last file of a node's metadata log that matches the pattern.
func (d *disaster) flipBit(n *cluster.Node, pattern string) {
	d.t.Helper()
	paths, _ := filepath.Glob(metadataPath(n, pattern))
	if len(paths) == 0 {
		d.t.Fatalf("%s has no file %s", n, pattern)
	}
	f, err := os.OpenFile(paths[len(paths)-1], os.O_RDWR, 0)
	d.NoError(err)
	defer f.Close()
	const position = 20
	var b [1]byte
	_, err = f.ReadAt(b[:], position)
	d.NoError(err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, position)
	d.NoError(err)
}

func (d *disaster) awaitRepair(nodes ...*cluster.Node) {
	d.t.Helper()
	for _, n := range nodes {
		d.Eventually(fmt.Sprint("the repair of ", n), func(context.Context) error { return repaired(n) })
		d.Await(d.ctx, "kvorum cluster health", fmt.Sprintf("node %d replaced its corrupt metadata log", n.ID))
	}
	d.checkRecords()
}

func TestCorruptControllerRejoinsOnce(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	victim := d.Nodes[0]
	cluster.Kill(d.Nodes...)
	d.flipBit(victim, raftWAL)
	victim.Start(t)
	d.WaitUntil("the node waits for a majority", func() bool { return strings.Contains(victim.Process().Tail(), "repairing the corrupt metadata log") })
	if _, err := os.Stat(metadataPath(victim, "raft")); err != nil {
		t.Errorf("the node moved its files without a majority: %v", err)
	}
	d.Nodes[1].Start(t)
	d.Nodes[2].Start(t)
	d.awaitRepair(victim)

	// A crash before the last step leaves the repair pending. The node must not reuse the replica that it has just created.
	victim.Stop(t)
	before, err := nodedir.ReadIdentity(metadataPath(victim, ""))
	d.NoError(err)
	d.NoError(os.Rename(metadataPath(victim, "corrupt/repair.json"), metadataPath(victim, "kvorum-repair.json")))
	victim.Start(t)
	d.awaitRepair(victim)
	if after, err := nodedir.ReadIdentity(metadataPath(victim, "")); err != nil || after.Instance == before.Instance {
		t.Errorf("got identity %+v, %v; want a new instance", after, err)
	}

	d.Nodes[1].Stop(t)
	d.Must(d.ctx, "kvorum topic create needs-the-new-voter --replicas 2")

	victim.Kill()
	d.flipBit(victim, storeManifest)
	victim.Start(t)
	d.WaitUntil("the node exits", func() bool { return !victim.Running() })
	if out := victim.Process().Tail(); !strings.Contains(out, "the disk is probably failing") || strings.Contains(out, "goroutine ") {
		t.Errorf("the node exited without one clear message:\n%s", out)
	}
}

func TestSeparateNodesRepairTheirMetadataLogs(t *testing.T) {
	d := formatSeparateDisaster(t)
	d.Start(d.ctx)
	d.produce()
	controller, broker := d.Controllers[0], d.Brokers[0]
	cluster.RemoveInUse(t, metadataPath(controller, "raft"))
	broker.Stop(t)
	d.flipBit(broker, storeManifest)
	broker.Start(t)
	d.awaitRepair(controller, broker)
}

// Stopping these controllers together would lose the quorum permanently.
func TestScrubRepairsEveryControllerInTurn(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	for i, pattern := range []string{raftWAL, storeManifest, "controllers.json"} {
		d.flipBit(d.Nodes[i], pattern)
	}
	_, _ = d.Run(d.ctx, "kvorum cluster scrub") // It fails because it finds corruption.
	d.awaitRepair(d.Nodes...)
}
