//go:build processes

package quorum

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// TestReplaceAMachine follows the runbook on the README's cluster.
func TestReplaceAMachine(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	blocks := manual.Read(t, "docs/operate/controller-quorum.md").Section(t, "Replace a machine")
	if len(blocks) != 5 {
		t.Fatalf("the runbook should have five blocks, to issue, start, wait, update the nodes and update the clients; it has %q", blocks)
	}
	n, oldHost := d.Nodes[1], d.Localize("10.0.0.2")
	newHost := strings.TrimSuffix(oldHost, "2") + "5"
	run := func(shell *cluster.Shell, block manual.Block) {
		for _, c := range block.Commands {
			if strings.HasPrefix(c.Line, "kvorum server ") {
				n.Start(t)
			} else {
				shell.Must(d.ctx, strings.ReplaceAll(c.Line, "10.0.0.5", newHost))
			}
		}
	}
	n.Kill()
	run(d.Shell, blocks[0])
	n.Address, n.Client = strings.Replace(n.Address, oldHost, newHost, 1), strings.Replace(n.Client, oldHost, newHost, 1)
	run(d.On(n), blocks[1])
	n.WaitReady(d.Context(d.ctx), t)
	for _, c := range blocks[2].Commands {
		d.WaitUntil(c.Line+" succeeds", func() bool {
			_, err := d.Run(d.ctx, c.Line)
			return err == nil
		})
	}
	run(d.On(d.Nodes[0]), blocks[3])
	run(d.On(d.Nodes[2]), blocks[3])
	run(d.Shell, blocks[4])
	d.checkRecords()
	if out := d.Must(d.ctx, "kvorum cluster brokers; kvorum profile print; cat node-?/server.properties"); strings.Contains(out, oldHost+":") {
		t.Errorf("the old address is still in use:\n%s", out)
	}

	d.WaitUntil("the new machine is the active controller", func() bool {
		active := d.ActiveController(d.ctx)
		if active != n {
			active.Stop(t)
			active.Start(t)
			d.AwaitHealthy(d.ctx)
		}
		return active == n
	})
	d.Await(d.ctx, "kvorum quorum status", n.Address)

	// After a restart of all nodes, the quorum depends on the new machine.
	cluster.Kill(d.Nodes...)
	d.Nodes[0].Start(t)
	n.Start(t)
	d.Await(d.ctx, "kvorum topic create without-3 --replicas 2 --timeout 5s; kvorum topic describe without-3 >/dev/null && echo created", "created")
	d.Nodes[2].Start(t)
	d.checkRecords()
}

// The README leaves each node's formatted directory on the workstation. A copy has the identity of the lost Raft replica, but none of its votes or records.
func TestReplaceWithTheUnusedDirectoryFromTheWorkstation(t *testing.T) {
	d := formatDisaster(t)
	d.Must(d.ctx, "cp -a node-2/data unused")
	d.Start(d.ctx)
	d.produce()
	n := d.Nodes[1]
	n.Kill()
	d.Must(d.ctx, "rm -r node-2/data && mv unused node-2/data")
	const replace, identity = "kvorum storage replace-controller -c server.properties", "cat data/__cluster_metadata-0/kvorum.node"
	before := d.On(n).Must(d.ctx, identity)
	lock, err := vfs.Default.Lock(filepath.Join(n.DataDir(), nodedir.LockFile))
	d.NoError(err)
	if out, err := d.On(n).Run(d.ctx, replace); err == nil || d.On(n).Must(d.ctx, identity) != before {
		t.Errorf("the command should fail without a change while the directory is in use:\n%s", out)
	}
	d.NoError(lock.Close())
	d.On(n).Must(d.ctx, replace)
	n.Start(t)
	d.checkRecords()
	if out := d.Must(d.ctx, "kvorum quorum status && kvorum cluster health"); strings.Contains(out, "corrupt") {
		t.Errorf("the node rejoined as the lost replica:\n%s", out)
	}
}
