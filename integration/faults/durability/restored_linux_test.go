//go:build processes

package durability

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/quorum/raft"
)

// activeController matches the leader's row in the output of `kvorum quorum status`.
var activeController = regexp.MustCompile(`(?m)^\d+ +leader `)

func (o *operator) awaitActiveController(n *cluster.Node) {
	o.Eventually("a controller is active", func(ctx context.Context) error {
		// The exit status is 2 while a voter is down.
		if out, _ := o.On(n).Run(ctx, "kvorum quorum status -c server.properties"); !activeController.MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
}

func (p *procedure) controllerWasMoved() {
	p.start(p.reference())
	moved, down := p.Nodes[0], p.Nodes[2]
	cluster.Kill(p.Nodes...)
	p.NoError(copyDisk(moved))
	p.restoreDisk(moved)
	moved.Start(p.t)
	p.Nodes[1].Start(p.t)
	for _, c := range p.next() {
		p.Eventually("the status names the missing controller", func(context.Context) error {
			out, err := p.run(c, moved)
			if !strings.Contains(out, "controller 1 is a copy, so it does not vote until controllers [3] are running") {
				return errors.New(out)
			}
			return wantProblem(err)
		})
	}
	p.once(moved)
	p.awaitActiveController(moved)
	down.Start(p.t)
}

// forgetCommits leaves all nodes stopped. Nodes 1 and 2 have acknowledged records and metadata changes while node 3 was
// down, and node 1 is restored from an earlier copy.
func (p *procedure) forgetCommits() (restored, intact, lagging *cluster.Node) {
	p.start(p.reference())
	restored, intact, lagging = p.Nodes[0], p.Nodes[1], p.Nodes[2]
	restored.Stop(p.t)
	p.NoError(copyDisk(restored))
	restored.Start(p.t)
	p.AwaitHealthy(p.ctx)
	lagging.Stop(p.t)
	p.Must(p.ctx, "kvorum topic create before-restore --replicas 2")
	p.awaitProgress()
	p.stopProducers()
	p.stopCommits()
	intact.Kill()
	restored.Kill()
	p.restoreDisk(restored)
	return restored, intact, lagging
}

func TestRestoredNodeReturnsFirst(t *testing.T) {
	t.Parallel()
	p := &procedure{t: t}
	restored, intact, lagging := p.forgetCommits()
	restored.Start(t)
	lagging.Start(t)
	p.Eventually("the restored node waits for the intact one", func(ctx context.Context) error {
		if out, _ := p.On(restored).Run(ctx, "kvorum quorum status -c server.properties"); !strings.Contains(out, "until controllers [2] are running") {
			return errors.New(out)
		}
		return nil
	})
	intact.Start(t)
	p.verify()
	p.Must(p.ctx, "kvorum topic describe before-restore")
}

// TestDivergedControllersAreRecovered follows "The controllers have diverged" on the repair page.
func TestDivergedControllersAreRecovered(t *testing.T) {
	t.Parallel()
	p := &procedure{t: t}
	restored, intact, lagging := p.forgetCommits()
	// Without this file, the copy is as undetectable as a snapshot of the block device.
	p.NoError(os.Remove(filepath.Join(metadataLogOf(restored), raft.InodeFile)))
	restored.Start(t)
	lagging.Start(t)
	p.awaitActiveController(restored)
	intact.Start(t)
	// Either side can win the next election. The other side then detects that its log has diverged.
	p.awaitExit("The controllers have diverged", p.Nodes...)
	p.Eventually("health reports the fork", func(ctx context.Context) error {
		running := slices.DeleteFunc(slices.Clone(p.Nodes), func(n *cluster.Node) bool { return !n.Running() })
		if len(running) < 2 {
			return nil // Without a quorum, no election is possible, and the broker may not serve.
		}
		out, _ := p.Run(ctx, "kvorum cluster health") // The exit status is 2.
		if !strings.Contains(out, "has exited because the controllers have committed different metadata") || strings.Contains(out, "--unclean") {
			return errors.New(out)
		}
		return nil
	})
	p.recoverWithLogOf(intact)
	p.Must(p.ctx, "kvorum topic describe before-restore")
}

// TestAllMetadataLogsAreRestored follows "Controllers were restored from an old copy" on the repair page.
func TestAllMetadataLogsAreRestored(t *testing.T) {
	t.Parallel()
	p := &procedure{t: t}
	p.start(p.reference())
	oldLog := func(n *cluster.Node) string { return filepath.Join(n.Dir, "old") }
	for _, n := range p.Nodes {
		n.Stop(t)
		p.NoError(os.CopyFS(oldLog(n), os.DirFS(metadataLogOf(n))))
		n.Start(t)
		p.AwaitHealthy(p.ctx)
	}
	p.awaitProgress()
	p.stopProducers()
	p.stopCommits()
	for _, n := range p.Nodes {
		n.Stop(t)
	}
	for _, n := range p.Nodes {
		p.removeMetadataLog(n)
		p.NoError(os.Rename(oldLog(n), metadataLogOf(n)))
		n.Start(t)
	}
	for _, n := range p.Nodes {
		p.awaitExit("restored from an old copy", n)
	}
	p.recoverWithLogOf(p.Nodes[0])
}

// awaitExit waits until one of the nodes has exited with an error that contains text.
func (o *operator) awaitExit(text string, nodes ...*cluster.Node) {
	o.Eventually("a node exits", func(context.Context) error {
		if slices.ContainsFunc(nodes, func(n *cluster.Node) bool { return !n.Running() && strings.Contains(n.Process().Tail(), text) }) {
			return nil
		}
		return fmt.Errorf("no node has exited with %q", text)
	})
}

// recoverWithLogOf follows "All nodes have lost their metadata", with the metadata log of one node as the backup.
func (p *procedure) recoverWithLogOf(source *cluster.Node) {
	cluster.Kill(p.Nodes...)
	p.NoError(os.Rename(metadataLogOf(source), filepath.Join(p.Dir, "backup")))
	for _, n := range p.Nodes {
		p.removeMetadataLog(n)
	}
	p.blocks = p.page.Section(p.t, lostAllMetadata)[1:] // The first block takes a backup.
	p.once()
	p.once(p.Nodes...)
	p.repeat(nil)
	p.releaseHolds()
	p.verify()
}
