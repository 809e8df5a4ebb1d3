//go:build processes

package quorum

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/metadatalog/nodedir"
)

// move reassigns the only partition of a topic, and waits until the reassignment is complete.
func (d *disaster) move(topic, replicas string) {
	d.t.Helper()
	d.Must(d.ctx, fmt.Sprintf("kvorum partitions move %s-0=%s", topic, replicas))
	d.awaitReplicas(topic, replicas)
}

func (d *disaster) awaitReplicas(topic, replicas string) {
	d.t.Helper()
	d.Await(d.ctx, fmt.Sprintf("kvorum partitions list %s -o json | tr -d ' \\n'", topic), `"replicas":[`+replicas+"]")
}

// wantContinued checks that a partition has the records 1 to 5, and that a new record follows them.
func (d *disaster) wantContinued(topic string, partition int) {
	d.t.Helper()
	d.Must(d.ctx, fmt.Sprintf("echo 6 | kvorum topic produce %s --partition %d", topic, partition))
	d.wantOutput(fmt.Sprintf("kvorum topic consume %s -o :end -f '%%p:%%o=%%v '", topic),
		strings.ReplaceAll("P:0=1 P:1=2 P:2=3 P:3=4 P:4=5 P:5=6", "P", fmt.Sprint(partition)))
}

// TestRecoveryFindsPartitionsThatMovedAfterTheBackup moves partitions to other brokers, one of which the backup does not know, and adds partitions.
func TestRecoveryFindsPartitionsThatMovedAfterTheBackup(t *testing.T) {
	d := formatDisaster(t)
	d.Start(d.ctx)
	d.Must(d.ctx, "kvorum topic create single far pair --partitions 1 --replicas 1 -c min.insync.replicas=1 && kvorum topic create grown deleted --partitions 1")
	d.move("single", "2")
	d.move("far", "1")
	d.move("pair", "1,2")
	d.Must(d.ctx, "kvorum quorum backup backup")

	added := d.FormatBroker(d.ctx, 4)
	cluster.StartReady(d.Context(d.ctx), t, added)
	d.move("single", "3")
	d.move("far", "4")
	d.move("pair", "3,4")
	d.Must(d.ctx, "kvorum topic add-partitions grown --total 3")
	d.Must(d.ctx, "for t in single far pair deleted; do seq 5 | kvorum topic produce $t || exit; done; seq 5 | kvorum topic produce grown --partition 2")
	d.Must(d.ctx, "kvorum topic delete deleted")
	d.Await(d.ctx, "echo '<'$(ls -d node-[12]/data/{single,far,pair}-0 node-?/data/deleted-0 2>/dev/null)'>'", "<>")
	d.Await(d.ctx, "ls -d node-?/data/grown-1/partition.metadata | wc -l", "3")
	for _, n := range append([]*cluster.Node{added}, d.Nodes...) {
		n.Kill()
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}

	const known = "backup node-1/data node-2/data node-3/data"
	d.wantFailure("kvorum quorum recover execute --to new "+known, "no log was found for 1 of the partitions, such as far-0")
	d.wantOutput("kvorum quorum recover plan --accept-loss "+known, "no log far-0:")
	if plan := d.recover(known + " node-4/data"); !strings.Contains(plan, "relocated") || strings.Contains(plan, "stray") {
		t.Errorf("the plan must relocate partitions and leave no strays:\n%s", plan)
	}
	added.Start(t)
	d.AwaitHealthy(d.ctx)
	for topic, replicas := range map[string]string{"single": "3", "far": "4", "pair": "3,4"} {
		d.awaitReplicas(topic, replicas)
		d.wantContinued(topic, 0)
	}
	d.wantContinued("grown", 2)
	d.wantContinued("deleted", 0)
	d.wantOutput("kvorum partitions strays list", "No stray logs found")
}

// TestRecoveryFromAnOlderCopyKeepsLaterAssignments selects a backup although the running brokers have later metadata.
func TestRecoveryFromAnOlderCopyKeepsLaterAssignments(t *testing.T) {
	d := formatSeparateDisaster(t)
	ctx := d.ctx
	d.Start(d.ctx)
	d.Must(ctx, "kvorum topic create moved grown deleted --partitions 1 --replicas 2")
	d.move("moved", "4,5")
	d.Must(ctx, "kvorum quorum backup backup")
	d.move("moved", "6")
	d.Must(ctx, "kvorum topic add-partitions grown --total 2")
	d.Must(ctx, "seq 5 | kvorum topic produce moved && seq 5 | kvorum topic produce grown --partition 1")
	d.Must(ctx, "seq 5 | kvorum topic produce deleted && kvorum topic delete deleted")
	d.Await(ctx, "echo '<'$(ls -d */data/deleted-0 2>/dev/null)'>'", "<>")
	for _, n := range d.Controllers {
		n.Kill()
		cluster.RemoveInUse(d.t, n.DataDir())
	}
	d.wantFailure("kvorum quorum recover plan backup --take backup", "no log was found for 1 of the partitions, such as moved-0")
	d.recover("backup --take backup --brokers " + d.Bootstrap()[0])
	d.AwaitHealthy(ctx)
	d.wantContinued("moved", 0)
	d.wantContinued("grown", 1)
	d.wantContinued("deleted", 0)
}
