//go:build processes

package durability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/broker/storage/sidecar"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
	"kvorum/internal/vfs/powerloss"
)

// inOwnMountNamespace starts a process as systemd and container runtimes do.
var inOwnMountNamespace = []string{"unshare", "--mount"}

func (o *operator) produce(topic string, records int) {
	o.t.Helper()
	o.Must(o.ctx, fmt.Sprintf(`seq %d | kvorum topic produce %s -f '%%k\n'`, records, topic))
}

// inventoryIsDurable returns an error unless a node has fsynced the journal's entries for its logs (docs/internals/formats/manifest.md).
func inventoryIsDurable(n *cluster.Node) error {
	text, err := os.ReadFile(filepath.Join(n.DataDir(), sidecar.Journal.Name))
	if err != nil {
		return err
	}
	var durable, written uint64
	for line := range strings.Lines(string(text)) {
		switch fields := strings.Fields(line); {
		case len(fields) < 5:
		case fields[3] == "durable":
			durable, _ = strconv.ParseUint(fields[4], 10, 64) // A partial write gives 0, and the caller retries.
		case strings.HasPrefix(fields[3], "log/"):
			written, _ = strconv.ParseUint(fields[1], 10, 64)
		}
	}
	if written == 0 || durable < written {
		return fmt.Errorf("the journal of %s lists its last log in edit %d, and is durable up to edit %d", n, written, durable)
	}
	return nil
}

func (o *operator) wantRecords(topic string, want int) {
	o.t.Helper()
	o.Eventually("the records of "+topic+" are readable", func(ctx context.Context) error {
		out, err := o.Run(ctx, fmt.Sprintf(`kvorum topic consume %s -o :end --timeout 5s -f '%%k\n' 2>/dev/null`, topic))
		if n := strings.Count(out, "\n"); n != want {
			return errors.Join(err, fmt.Errorf("%d of %d acknowledged records can be read", n, want))
		}
		return err
	})
}

// leaderOf returns the leader of a topic's first partition according to a broker.
func (o *operator) leaderOf(ctx context.Context, b *cluster.Node, topic string) (int32, error) {
	metadata, err := o.metadata(ctx, b)
	if err != nil {
		return 0, err
	}
	for _, t := range metadata.Topics {
		if *t.Topic == topic {
			return t.Partitions[0].Leader, nil
		}
	}
	return 0, fmt.Errorf("%s does not know the topic %s", b, topic)
}

func TestRecordsSurviveAPowerLossOfAllAndTheLossOfOneMachine(t *testing.T) {
	t.Parallel()
	o := newOperator(t, cluster.FormatReference(t.Context(), t, cluster.PlantedBinary(t), nil))
	var journals []string
	for _, n := range o.Nodes {
		journals = append(journals, t.TempDir())
		n.Wrap = []string{"env", "KVORUM_POWERLOSS=" + journals[len(journals)-1]}
	}
	o.Start(o.ctx)
	o.produce(cluster.Topic, 1000)
	for _, n := range o.Nodes {
		o.Eventually("the broker can tell whether a log was replaced", func(context.Context) error { return inventoryIsDurable(n) })
	}
	o.produce(cluster.Topic, 1000)
	cluster.Kill(o.Nodes...)
	for i, n := range o.Nodes[:2] {
		_, err := powerloss.Lose(journals[i], rand.New(rand.NewPCG(1, 0)))
		o.NoError(err)
		n.Start(t)
	}
	o.Eventually("the partitions are online without an operator", func(ctx context.Context) error { return o.inSync(ctx, o.Nodes[:2]) })
	o.produce(cluster.Topic, 1000)
	o.wantRecords(cluster.Topic, 3000)
}

// The file system of the leader fails and is mounted again, which a process in a new mount namespace cannot see.
func TestARemountLeavesOnlyFlushedReplicasEligible(t *testing.T) {
	t.Parallel()
	if !disk.InMountNamespace(t) {
		return
	}
	o := newOperator(t, cluster.FormatSixProcesses(t.Context(), t, cluster.PlantedBinary(t)))
	victim, intact, behind := o.Brokers[0], o.Brokers[1], o.Brokers[2]
	journal := t.TempDir()
	victim.Wrap = slices.Concat(inOwnMountNamespace, []string{"env", "KVORUM_POWERLOSS=" + journal})
	o.Start(o.ctx)
	o.Must(o.ctx, "kvorum topic create flushed --partitions 1")
	o.Must(o.ctx, "kvorum topic create lazy --partitions 1 -c kvorum.flush.before.ack=false")
	behind.Stop(t)
	for range 2 { // The second write needs no new file.
		o.produce("flushed", 500)
		o.produce("lazy", 500)
	}
	cluster.Kill(intact, victim)
	_, err := powerloss.Lose(journal, rand.New(rand.NewPCG(1, 0)))
	o.NoError(err)
	// The count of losses is the simulated boot ID. The rest of the journal must stay, because it hides the inode change times that the simulation causes.
	o.NoError(os.Remove(filepath.Join(journal, "losses")))

	victim.Start(t)
	o.Eventually("the flushed replica leads", func(ctx context.Context) error {
		leader, err := o.leaderOf(ctx, victim, "flushed")
		if err == nil && leader != victim.ID {
			err = fmt.Errorf("the leader is %d", leader)
		}
		return errors.Join(err, o.liveBrokersAre(ctx, []*cluster.Node{victim}))
	})
	if leader, err := o.leaderOf(o.ctx, victim, "lazy"); err != nil || leader == victim.ID {
		t.Fatalf("the topic that is not flushed has the leader %d (%v)", leader, err)
	}
	cluster.StartReady(o.ctx, t, intact, behind)
	o.wantRecords("flushed", 1000)
	o.wantRecords("lazy", 1000)
}

func TestKilledBrokersInNewMountNamespacesServeWithoutAQuorum(t *testing.T) {
	t.Parallel()
	if !disk.InMountNamespace(t) {
		return
	}
	o := newOperator(t, cluster.FormatSixProcesses(t.Context(), t, cluster.Binary(t)))
	for _, b := range o.Brokers {
		b.Wrap = inOwnMountNamespace
	}
	o.Start(o.ctx)
	o.produce(cluster.Topic, 1000)
	cluster.Kill(o.Controllers...)
	for round := range 2 {
		cluster.Kill(o.Brokers...)
		cluster.StartReady(o.ctx, t, o.Brokers[0], o.Brokers[1], o.Brokers[2])
		o.wantRecords(cluster.Topic, 1000*(round+1))
		o.produce(cluster.Topic, 1000)
	}
	for _, c := range o.Controllers {
		c.Start(t)
	}
	o.AwaitHealthy(o.ctx)
	o.produce(cluster.Topic, 1000)
	o.wantRecords(cluster.Topic, 4000)
}
