//go:build processes

package durability

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/manual"
	"kvorum/internal/kafka"
)

const (
	// waitTimeout limits each wait for the cluster. It is far below the five minutes after which the controller's periodic election would hide a missing
	// trigger.
	waitTimeout = time.Minute
	// requestTimeout limits one attempt within such a wait.
	requestTimeout = 10 * time.Second
	// defaultParallel is the number of clusters that run at a time, unless KVORUM_PARALLEL is set.
	defaultParallel = 5
)

const (
	repairPage         = "docs/operate/repair.md"
	lostBrokerDisk     = "Broker disk failure"
	lostControllerDisk = "Controller disk failure"
	lostMetadataLog    = "Lost metadata log on one controller"
	lostAllMetadata    = "All nodes have lost their metadata"
)

const metadataLogDir = kafka.MetadataTopic + "-0"

// operator observes a cluster and runs the commands of the repair page on it.
type operator struct {
	*cluster.Deployment
	t           *testing.T
	ctx         context.Context
	page        manual.Page
	connections map[*cluster.Node]*kgo.Broker // They are reused because authentication is expensive.
	// placeholders maps the page's upper-case placeholders to their values.
	placeholders map[string]string
}

func newOperator(t *testing.T, d *cluster.Deployment) *operator {
	o := &operator{Deployment: d, t: t, ctx: d.Context(t.Context()), page: manual.Read(t, repairPage)}
	o.connections, o.Timeout = map[*cluster.Node]*kgo.Broker{}, waitTimeout
	o.Options = []kgo.Opt{ // Clients retry quickly, so that tests wait only for the cluster.
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AlwaysRetryEOF(), kgo.AllowIdempotentProduceCancellation(),
		kgo.MetadataMinAge(200 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 200 * time.Millisecond }),
	}
	o.Report = func() string {
		health, _ := o.Run(o.ctx, "kvorum cluster health --timeout 5s") // The output includes any error.
		return "kvorum cluster health:\n" + health
	}
	for _, b := range d.Brokers {
		o.connections[b] = o.NewClient(kgo.SeedBrokers(b.Client)).SeedBrokers()[0]
	}
	o.placeholders = map[string]string{"CLUSTER_ID": d.On(d.Nodes[0]).Properties("data/meta.properties")["cluster.id"]}
	return o
}

// metadata returns one broker's view of the cluster.
func (o *operator) metadata(ctx context.Context, b *cluster.Node) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return kmsg.NewPtrMetadataRequest().RequestWith(ctx, o.connections[b])
}

// liveBrokersAre checks that each of the brokers lists exactly these brokers as unfenced.
func (o *operator) liveBrokersAre(ctx context.Context, brokers []*cluster.Node) error {
	for _, b := range brokers {
		metadata, err := o.metadata(ctx, b)
		if err != nil {
			return fmt.Errorf("%s: %w", b, err)
		}
		var ids []int32
		for _, live := range metadata.Brokers {
			ids = append(ids, live.NodeID)
		}
		if slices.Sort(ids); !slices.Equal(ids, idsOf(brokers)) {
			return fmt.Errorf("%s lists the brokers %v", b, ids)
		}
	}
	return nil
}

var errOffline = errors.New("the partition has no leader")

// inSync checks that each of the brokers sees a leader, and exactly these brokers in the ISR, for every partition.
func (o *operator) inSync(ctx context.Context, brokers []*cluster.Node) error {
	for _, b := range brokers {
		metadata, err := o.metadata(ctx, b)
		for i := 0; err == nil && i < len(metadata.Topics); i++ {
			err = topicInSync(metadata.Topics[i], idsOf(brokers))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", b, err)
		}
	}
	return nil
}

func topicInSync(topic kmsg.MetadataResponseTopic, brokers []int32) error {
	for _, p := range topic.Partitions {
		if p.Leader < 0 {
			return fmt.Errorf("%s-%d: %w", *topic.Topic, p.Partition, errOffline)
		}
		if slices.Sort(p.ISR); !slices.Equal(p.ISR, brokers) {
			return fmt.Errorf("%s-%d has the leader %d and the ISR %v", *topic.Topic, p.Partition, p.Leader, p.ISR)
		}
	}
	return nil
}

func idsOf(nodes []*cluster.Node) (ids []int32) {
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// emptyDisk replaces the log directory of a stopped node with an empty one.
func (o *operator) emptyDisk(n *cluster.Node) {
	o.t.Helper()
	o.NoError(errors.Join(os.RemoveAll(n.DataDir()), os.Mkdir(n.DataDir(), 0o755)))
}

func backupOf(n *cluster.Node) string { return filepath.Join(n.Dir, "backup") }

// copyDisk copies the log directory of a node that is stopped or paused.
func copyDisk(n *cluster.Node) error {
	return errors.Join(os.RemoveAll(backupOf(n)), os.CopyFS(backupOf(n), os.DirFS(n.DataDir())))
}

// restoreDisk replaces the log directory of a stopped node with the copy that copyDisk made.
func (o *operator) restoreDisk(n *cluster.Node) {
	o.t.Helper()
	o.NoError(errors.Join(os.RemoveAll(n.DataDir()), os.Rename(backupOf(n), n.DataDir())))
}

func metadataLogOf(n *cluster.Node) string { return filepath.Join(n.DataDir(), metadataLogDir) }

func (o *operator) removeMetadataLog(n *cluster.Node) {
	o.t.Helper()
	cluster.RemoveInUse(o.t, metadataLogOf(n))
}

// onNode reports whether a command of the page runs in a node's directory. All others use the profile.
func onNode(c manual.Command) bool {
	return slices.ContainsFunc(strings.Fields(c.Line), func(word string) bool {
		return word == "server.properties" || word == "data" || strings.HasPrefix(word, "data/")
	})
}

// run runs one command of the page. The node is the one that the procedure repairs.
func (o *operator) run(c manual.Command, n *cluster.Node) (string, error) {
	line := c.Line
	for word, value := range o.placeholders {
		line = strings.ReplaceAll(line, " "+word, " "+value)
	}
	switch {
	case line == "kvorum server --config server.properties":
		n.Start(o.t)
		return "", nil
	case onNode(c):
		return o.On(n).Run(o.ctx, line)
	}
	return o.Run(o.ctx, line)
}

// runOnNode runs the commands that a section of the page gives for the damaged node's machine.
func (o *operator) runOnNode(heading string, n *cluster.Node) error {
	for _, block := range o.page.Section(o.t, heading) {
		for _, c := range block.Commands {
			if !onNode(c) {
				continue
			}
			if _, err := o.run(c, n); err != nil {
				return err
			}
		}
	}
	if !n.Running() {
		o.t.Fatalf("the section %q does not start %s", heading, n)
	}
	return nil
}
