package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/broker/storage/wal"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

// TestDowngradeOfATieredCluster upgrades the README's cluster from 0.9.0 with a tiered topic. Release 9e5e26f, which would delete the remote segments, must
// then not serve, with or without a quorum, and a rollback to 0.9.0 must work.
func TestDowngradeOfATieredCluster(t *testing.T) {
	testtier.Peers(t)
	untiered, previous, current := cluster.ReleaseBinary(t, "9e5e26f"), cluster.ReleaseBinary(t, "741bd2d3"), cluster.Binary(t)
	t.Parallel() // The builds must not overlap.
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	r := &releaseCluster{Deployment: cluster.FormatReference(ctx, t, previous, nil), t: t, ctx: ctx}
	r.Options = reconnecting
	first, bucket := r.Nodes[0], t.TempDir()
	r.On(first).Must(ctx, "cp server.properties untiered.properties")
	for _, n := range r.Nodes {
		n.AddProperties(t, map[string]string{
			"kvorum.remote.storage.url": "file://" + bucket, "remote.log.manager.task.interval.ms": "1000", "log.retention.check.interval.ms": "1000",
			"log.initial.task.delay.ms": "500", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
		})
	}
	r.Start(ctx)
	r.Must(ctx, "kvorum topic create history --partitions 1 -c remote.storage.enable=true -c internal.segment.bytes=8192 -c retention.ms=-1 "+
		"-c local.retention.bytes=1")
	written := 0
	writeAndRead := func() {
		t.Helper()
		producer := r.NewClient(kgo.DefaultProduceTopic("history"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 20 {
			r.NoError(producer.ProduceSync(ctx, kgo.StringRecord(fmt.Sprintf("%01000d", written))).FirstErr())
			written++
		}
		if got := r.consume("history", written); got[0].Offset != 0 {
			t.Fatalf("the topic starts at offset %d", got[0].Offset)
		}
	}
	writeAndRead()
	r.NoError(cluster.Until(ctx, waitTimeout, func(context.Context) error {
		if _, err := os.Stat(filepath.Join(first.Dir, "data", "history-0", "00000000000000000000.log")); err == nil {
			return errors.New("the first segment is still local")
		}
		return nil
	}))
	install := func(binary string, nodes ...*cluster.Node) {
		for _, n := range nodes {
			n.Stop(t)
			n.Binary = binary
			cluster.StartReady(r.Context(ctx), t, n)
		}
		r.AwaitHealthy(ctx)
	}
	install(current, r.Nodes...)
	r.Install(current)
	r.Must(ctx, "kvorum cluster features check-downgrade 0.9.0")
	out, err := r.Run(ctx, "kvorum cluster features check-downgrade 9e5e26f")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 2 || !strings.Contains(out, "topic history is tiered") {
		t.Errorf("the check of a downgrade to 9e5e26f ended with %v:\n%s", err, out)
	}

	refused := func() {
		t.Helper()
		if out, err := r.On(first).Run(ctx, untiered+" server --config untiered.properties"); err == nil || !strings.Contains(out, "DO-NOT-REMOVE") {
			t.Fatalf("9e5e26f ended with %v:\n%s", err, out)
		}
	}
	first.Stop(t)
	r.On(first).Must(ctx, "kvorum storage replay data") // The name of the mark suggests this command, which must not remove it.
	refused()

	// Without the marks, as on a new disk, the controller rejects the broker.
	r.On(first).Must(ctx, "mkdir marks && mv data/*DO-NOT-REMOVE* marks")
	old := *first
	old.Binary, old.Arguments = untiered, []string{"server", "--config", "untiered.properties"}
	old.Start(t)
	r.Await(ctx, "cat node-*/server.log", "rejected the registration of a broker that does not support tiered storage")
	old.Kill()
	r.On(first).Must(ctx, "mv marks/* data")

	for _, n := range r.Nodes[1:] {
		n.Stop(t)
	}
	refused()

	for _, n := range r.Nodes {
		n.Binary = previous
		n.Start(t)
	}
	r.AwaitHealthy(ctx)
	writeAndRead()
}

// TestApacheKafkaTakesBackATieredTopic starts Apache Kafka on the log directory of a kvorum broker, which is marked against a downgrade.
func TestApacheKafkaTakesBackATieredTopic(t *testing.T) {
	kit, ctx := peer.Require(t, peer.V43), t.Context()
	t.Parallel()
	properties := tiering.NewDirectory(t).Properties(tiering.Prompt, tiering.CatalogOn(1), tiering.PluginAt(kit.TieredStoragePlugin(t)))
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 1, Properties: properties})
	apache := q.FormatBrokers(ctx, t, kit.StartDriver(t), properties, kit)[0]
	ours := q.SameBroker(t, apache, properties)
	cluster.StartReady(ctx, t, ours)
	client := tiering.Connect(t, []string{ours.Client})
	topic := client.CreateTopic("history", nil, ours.ID)
	topic.Produce(3 * tiering.SegmentRecords)
	topic.AwaitTiered()
	ours.Stop(t)
	if _, err := os.Stat(filepath.Join(apache.DataDir(), wal.PinFile)); err != nil {
		t.Fatalf("the log directory is not marked: %v", err)
	}
	cluster.StartReady(ctx, t, apache)
	// Apache Kafka responds with UNKNOWN_SERVER_ERROR until it has loaded the remote log metadata.
	client.Eventually("Apache Kafka to serve a remote record", func(ctx context.Context) error {
		results, err := client.Fetch(ctx, apache.ID, tiering.Position{Partition: topic.Partition})
		if err == nil && len(results[0].RecordBatches) == 0 {
			err = fmt.Errorf("got no record, and error code %d", results[0].ErrorCode)
		}
		return err
	})
	topic.Verify(0)
}
