//go:build processes

package quorum

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

const importCommand = "kvorum storage format -c server.properties --import %[1]s/1 --import %[1]s/2 --import %[1]s/3"

// disaster is a cluster with default settings that loses metadata.
type disaster struct {
	*cluster.Deployment
	t       *testing.T
	ctx     context.Context
	records int // number of records acknowledged in cluster.Topic
}

// startDisaster starts the reference cluster.
func startDisaster(t *testing.T) *disaster {
	d := formatDisaster(t)
	d.Start(d.ctx)
	return d
}

func formatDisaster(t *testing.T) *disaster { return newDisaster(t, cluster.FormatReference) }

func formatSeparateDisaster(t *testing.T) *disaster {
	return newDisaster(t, cluster.FormatSixProcessesAt)
}

func newDisaster(t *testing.T, format func(context.Context, testing.TB, string, []cluster.Place) *cluster.Deployment) *disaster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return &disaster{Deployment: format(ctx, t, cluster.Binary(t), nil), t: t, ctx: ctx}
}

func (d *disaster) produce() {
	d.t.Helper()
	d.Must(d.ctx, fmt.Sprintf(`seq %d %d | kvorum topic produce %s -f '%%k\n'`, d.records+1, d.records+300, cluster.Topic))
	d.records += 300
}

// checkRecords waits for a healthy cluster and reads every acknowledged record.
func (d *disaster) checkRecords() {
	d.t.Helper()
	d.AwaitHealthy(d.ctx)
	out := d.Must(d.ctx, fmt.Sprintf(`kvorum topic consume %s -o :end -f '%%k\n' 2>/dev/null`, cluster.Topic))
	if n := strings.Count(out, "\n"); n != d.records {
		d.t.Errorf("%d of %d acknowledged records can be read", n, d.records)
	}
}

// recover runs `quorum recover execute`, formats and starts the controllers, and returns the plan.
func (d *disaster) recover(arguments string) string {
	d.t.Helper()
	plan := d.Must(d.ctx, "kvorum quorum recover execute --to new "+arguments)
	for _, n := range d.Controllers {
		d.On(n).Must(d.ctx, fmt.Sprintf(importCommand, filepath.Join(d.Dir, "new")))
		n.Start(d.t)
	}
	return plan
}

// TestSurvivorStoppedAfterTheMajorityIsLost stops the active controller while it still considers itself the leader. The controller appends the
// controlled shutdown of its own broker, which is never committed.
func TestSurvivorStoppedAfterTheMajorityIsLost(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	active := strings.TrimSpace(d.Must(d.ctx, `kvorum quorum status | awk '$2 == "leader" { print $1 }'`))
	var survivor *cluster.Node
	var lost []string
	for _, n := range d.Nodes {
		if fmt.Sprint(n.ID) == active {
			survivor = n
			continue
		}
		lost = append(lost, fmt.Sprint(n.ID))
		n.Pause()
	}
	survivor.Stop(t)
	for _, n := range d.Nodes {
		if n != survivor {
			n.Kill()
			cluster.RemoveInUse(d.t, n.DataDir())
		}
	}
	if plan := d.recover(survivor.DataDir() + " --lost " + strings.Join(lost, ",")); strings.Contains(plan, "no leader") {
		t.Errorf("the survivor has every record but is not the leader:\n%s", plan)
	}
	d.checkRecords()
}

// TestCombinedNodesRecoverFromAnOutdatedBackup takes the backup while node 1 is in every ISR. Node 1 then misses records. The cluster later
// loses its metadata again, and recovers from the same backup.
func TestCombinedNodesRecoverFromAnOutdatedBackup(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	d.Must(d.ctx, "kvorum quorum backup backup")
	d.Must(d.ctx, "kvorum topic create later --partitions 1")
	d.Nodes[0].Stop(t)
	d.produce()
	cluster.Kill(d.Nodes[1:]...)
	for _, n := range d.Nodes {
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}
	if plan := d.recover("backup node-1/data node-2/data node-3/data"); !strings.Contains(plan, "later-0") {
		t.Errorf("the plan does not name the topic that the backup lacks:\n%s", plan)
	}
	d.checkRecords()

	d.produce()
	cluster.Kill(d.Nodes...)
	for _, n := range d.Nodes {
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}
	if plan := d.recover("backup node-1/data node-2/data node-3/data"); !strings.Contains(plan, "epochs above 2097") { // two jumps of 2^20
		t.Errorf("the second recovery does not skip the epochs of the first:\n%s", plan)
	}
	d.AwaitHealthy(d.ctx)
	d.produce()
	d.checkRecords()
}

// TestMetadataLogsDeletedWhileNodesRun deletes the metadata log of one combined node, and later the metadata logs of all three.
func TestMetadataLogsDeletedWhileNodesRun(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	first := d.Nodes[0]
	cluster.RemoveInUse(d.t, first.DataDir(), nodedir.MetadataDir)
	d.Await(d.ctx, "kvorum cluster health", "the metadata log of controller 1")
	first.Kill()
	d.On(first).Must(d.ctx, "kvorum storage replace-controller -c server.properties")
	first.Start(t)
	d.checkRecords()

	d.produce()
	for _, n := range d.Nodes {
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}
	for _, n := range d.Nodes {
		d.Await(d.ctx, "kvorum cluster health --timeout 2s",
			fmt.Sprintf("controller %d in data/%s was deleted or replaced; the controller saved", n.ID, nodedir.MetadataDir))
	}
	if out, err := d.Run(d.ctx, "kvorum topic create ghost --timeout 1s"); err == nil {
		t.Errorf("controllers without a metadata log acknowledged a change: %s", out)
	}
	cluster.Kill(d.Nodes...)
	d.recover("node-1/data node-2/data node-3/data")
	d.checkRecords()
}

// TestControllersRestoredFromAnOldCopy follows the remedy that the health check prints.
func TestControllersRestoredFromAnOldCopy(t *testing.T) {
	d := formatSeparateDisaster(t)
	ctx := d.ctx
	d.Start(ctx)
	restart := func(between func(dir string) error) {
		cluster.Kill(d.Controllers...)
		for _, n := range d.Controllers {
			if err := between(n.DataDir()); err != nil {
				t.Fatal(err)
			}
			n.Start(t)
		}
	}
	restart(func(dir string) error { return os.CopyFS(dir+".old", os.DirFS(dir)) })
	d.Must(ctx, "kvorum topic create later --replicas 3")
	d.produce()
	restart(func(dir string) error { return errors.Join(os.RemoveAll(dir), os.Rename(dir+".old", dir)) })
	d.Await(ctx, "kvorum cluster health", "the controllers have lost committed metadata")

	for _, n := range d.Controllers {
		n.Kill()
		cluster.RemoveInUse(d.t, n.DataDir())
	}
	d.recover("")
	d.checkRecords()
	d.Must(ctx, "kvorum topic create afterwards --replicas 3 && kvorum topic describe afterwards && kvorum topic describe later")
}

// TestRecoveryElectsLeadersWithoutALostBroker recovers from two stopped brokers. The third led partitions and never returns.
func TestRecoveryElectsLeadersWithoutALostBroker(t *testing.T) {
	d := formatSeparateDisaster(t)
	ctx := d.ctx
	d.Start(ctx)
	d.produce()
	for _, n := range d.Controllers { // Kill the controllers first, so that they cannot elect new leaders.
		n.Kill()
	}
	cluster.Kill(d.Brokers...)
	for _, n := range d.Controllers[1:] {
		cluster.RemoveInUse(d.t, n.DataDir())
	}
	lost, left := d.Brokers[0], d.Brokers[1:]
	plan := d.recover(fmt.Sprintf("%s %s %s --lost %d", d.Controllers[0].DataDir(), left[0].DataDir(), left[1].DataDir(), lost.ID))
	if !strings.Contains(plan, "elections") {
		t.Fatalf("the plan defers no election:\n%s", plan)
	}
	for _, n := range left {
		n.Start(t)
	}
	count := fmt.Sprintf(`echo "read $(kvorum topic consume %s -o :end -f '%%k\n' --timeout 2s 2>/dev/null | wc -l) records"`, cluster.Topic)
	d.Await(ctx, count, fmt.Sprintf("read %d records", d.records))
}
