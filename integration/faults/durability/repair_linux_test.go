//go:build processes

package durability

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/manual"
)

// procedures maps each heading of the repair page that has commands to its test.
var procedures = map[string]func(*procedure){
	lostBrokerDisk:                    (*procedure).brokerDiskIsLost,
	"Broker disk full":                (*procedure).brokerDiskIsFull,
	"Topic undelete":                  (*procedure).topicWasDeleted,
	"Controller down":                 (*procedure).controllerIsDown,
	lostControllerDisk:                (*procedure).controllerDiskIsLost,
	lostMetadataLog:                   (*procedure).metadataLogIsLost,
	"No controller is active":         (*procedure).noControllerIsActive,
	"Loss of the controller majority": (*procedure).mostDisksAreLost,
	"A controller was moved or restored from a copy": (*procedure).controllerWasMoved,
	lostAllMetadata: (*procedure).allMetadataIsLost,
	"Recover the quorum from separate brokers": (*procedure).recoverFromBrokers,
}

// TestRepairProcedures causes each failure on the repair page and runs the page's commands verbatim. The cluster must then be healthy and have every
// acknowledged record and commit. The test fails if the page has a command block that no procedure runs.
func TestRepairProcedures(t *testing.T) {
	page := manual.Read(t, repairPage)
	for _, block := range page {
		if procedures[block.Heading] == nil {
			t.Errorf("no test runs the commands under %q: %q", block.Heading, block.Commands)
		}
	}
	var running errgroup.Group
	running.SetLimit(cluster.EnvInt(t, "KVORUM_PARALLEL", defaultParallel))
	for heading, test := range procedures {
		running.Go(func() error {
			t.Run(heading, func(t *testing.T) {
				p := &procedure{t: t, blocks: page.Section(t, heading)}
				if test(p); p.load != nil { // A test that needs a mount namespace runs in another process.
					p.verify()
				}
			})
			return nil
		})
	}
	_ = running.Wait() // The procedures report through their subtests.
}

// procedure runs one section of the repair page on a cluster that has records and committed offsets.
type procedure struct {
	*load
	t      *testing.T
	blocks []manual.Block // The blocks that have not run yet.
}

func (p *procedure) reference() *cluster.Deployment {
	return cluster.FormatReference(p.t.Context(), p.t, cluster.Binary(p.t), nil)
}

// sixProcesses is for procedures about brokers without the controller role. The reference cluster has none.
func (p *procedure) sixProcesses() *cluster.Deployment {
	return cluster.FormatSixProcesses(p.t.Context(), p.t, cluster.Binary(p.t))
}

// start starts a cluster and the load.
func (p *procedure) start(d *cluster.Deployment) {
	d.Start(p.t.Context())
	p.load = startLoad(newOperator(p.t, d))
	p.awaitProgress()
}

// quiesce stops the load and waits until every replica has every acknowledged record.
func (p *procedure) quiesce() {
	p.stopProducers()
	p.stopCommits()
	p.Eventually("all replicas are in sync", func(ctx context.Context) error { return p.inSync(ctx, p.Brokers) })
	p.verifyReplicasAreEqual(p.Brokers)
}

func (p *procedure) verify() {
	if len(p.blocks) > 0 {
		p.t.Errorf("the test does not run %q", p.blocks)
	}
	p.AwaitHealthy(p.ctx)
	p.stopProducers()
	p.stopCommits()
	p.load.verify()
	p.verifyWritable(p.Brokers)
	p.Must(p.ctx, "kvorum topic create after-repair")
}

// next removes the section's next block and returns its commands.
func (p *procedure) next() []manual.Command {
	p.t.Helper()
	if len(p.blocks) == 0 {
		p.t.Fatal("the section has fewer blocks than the test expects")
	}
	commands := p.blocks[0].Commands
	p.blocks = p.blocks[1:]
	return commands
}

// once runs the next block and returns its output. A command for a node runs on each of the nodes.
func (p *procedure) once(nodes ...*cluster.Node) (output string) {
	p.t.Helper()
	for _, c := range p.next() {
		places := []*cluster.Node{nil}
		if onNode(c) {
			places = nodes
		}
		if len(places) == 0 {
			p.t.Fatalf("the test names no node for %s", c.Line)
		}
		for _, n := range places {
			out, err := p.run(c, n)
			p.NoError(err)
			output += out
		}
	}
	return output
}

// repeat runs each command of the next block until it exits with status 0.
func (p *procedure) repeat(n *cluster.Node) {
	p.t.Helper()
	for _, c := range p.next() {
		p.Eventually(c.Line+" succeeds", func(context.Context) error {
			_, err := p.run(c, n)
			return err
		})
	}
}

// releaseHolds runs the block that lists and releases the topics which a recovery has held.
func (p *procedure) releaseHolds() {
	p.t.Helper()
	commands := p.next()
	list, release := commands[0].Line, commands[1].Line
	p.Await(p.ctx, list, cluster.Topic)
	p.Await(p.ctx, "echo yes | "+release, "Released")
	p.Await(p.ctx, list, "No held topics")
}

// awaitProblem waits until `kvorum cluster health` exits with status 2, which is what leads an operator to the page.
func (p *procedure) awaitProblem() {
	p.t.Helper()
	p.Eventually("health reports a problem", func(ctx context.Context) error {
		_, err := p.Run(ctx, "kvorum cluster health")
		return wantProblem(err)
	})
}

// wantProblem checks that a command has exited with status 2.
func wantProblem(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 2 {
		return nil
	}
	return errors.Join(errors.New("the exit status is not 2"), err)
}

func (p *procedure) loseDisks(nodes ...*cluster.Node) {
	for _, n := range nodes {
		n.Kill()
		p.emptyDisk(n)
	}
}

func (p *procedure) brokerDiskIsLost() {
	p.start(p.sixProcesses())
	b := p.Brokers[0]
	p.loseDisks(b)
	p.awaitProblem()
	if out := p.once(); !strings.Contains(out, p.placeholders["CLUSTER_ID"]) {
		p.t.Errorf("the commands do not print the cluster ID:\n%s", out)
	}
	p.once(b)
	p.repeat(b)
}

func (p *procedure) brokerDiskIsFull() {
	if !disk.InMountNamespace(p.t) {
		return
	}
	d := p.reference()
	small := disk.MoveTo(p.t, d.Nodes[0])
	p.start(d)
	p.Must(p.ctx, "kvorum topic create logs")
	small.Fill()
	p.awaitProblem()
	p.awaitRecords()
	p.once()
	small.Free() // Removing the filler file simulates the space freed by deleting the topic.
	p.repeat(nil)
}

// topicWasDeleted gives each node its own disk, because brokers retain deleted topics only while the disk has enough free space.
func (p *procedure) topicWasDeleted() {
	if !disk.InMountNamespace(p.t) {
		return
	}
	d := p.reference()
	for _, n := range d.Nodes {
		disk.MoveTo(p.t, n)
	}
	p.start(d)
	p.quiesce()
	p.Must(p.ctx, "kvorum topic delete "+cluster.Topic)
	p.once()
}

func (p *procedure) controllerIsDown() {
	p.start(p.reference())
	n := p.Nodes[1]
	n.Kill()
	p.awaitProblem()
	p.once(n)
	p.repeat(n)
}

func (p *procedure) controllerDiskIsLost() {
	p.start(p.reference())
	n := p.Nodes[1]
	p.loseDisks(n)
	p.awaitProblem()
	p.once(n)
	p.repeat(n)
}

func (p *procedure) metadataLogIsLost() {
	p.start(p.reference())
	n := p.Nodes[2]
	p.removeMetadataLog(n)
	p.awaitProblem()
	_ = n.Process().Stop(waitTimeout) // A node without its metadata log may exit with an error.
	p.removeMetadataLog(n)
	p.once(n)
	p.repeat(n)
}

func (p *procedure) noControllerIsActive() {
	p.start(p.reference())
	p.Nodes[1].Kill()
	p.Nodes[2].Kill()
	p.Await(p.ctx, "kvorum cluster health --timeout 5s", "no controller is active")
	for _, c := range p.next() {
		out, err := p.run(c, p.Nodes[0])
		p.NoError(wantProblem(err))
		if !strings.Contains(out, "connection refused") {
			p.t.Errorf("%s does not report the stopped controllers:\n%s", c.Line, out)
		}
	}
	p.once(p.Nodes[1:]...)
}

func (p *procedure) mostDisksAreLost() {
	p.start(p.reference())
	p.quiesce()
	p.loseDisks(p.Nodes[1:]...)
	p.Nodes[0].Stop(p.t)
	p.once()
	p.once(p.Nodes...)
	p.repeat(nil)
	p.releaseHolds()
}

func (p *procedure) allMetadataIsLost() {
	p.start(p.reference())
	p.once()
	p.awaitProgress() // These records are newer than the backup.
	for _, n := range p.Nodes {
		n.Kill()
		p.removeMetadataLog(n)
	}
	p.stopCommits()
	p.once()
	p.once(p.Nodes...)
	p.repeat(nil)
	p.releaseHolds()
}

func (p *procedure) recoverFromBrokers() {
	p.start(p.sixProcesses())
	p.loseDisks(p.Controllers...)
	p.once()
	// The controllers' directories share a parent, so one copy is next to each of them.
	p.NoError(os.CopyFS(filepath.Join(p.Controllers[0].Dir, "..", "new"), os.DirFS(filepath.Join(p.Dir, "new"))))
	p.once(p.Controllers...)
	p.repeat(nil)
	p.releaseHolds()
}
