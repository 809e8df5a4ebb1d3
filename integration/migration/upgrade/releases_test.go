//go:build processes

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
)

// TestUpgradeFromTheLastRelease upgrades a cluster in place: with a rolling restart, after a clean shutdown and after a crash.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	binary, _ := previous(t)
	for name, upgrade := range map[string]func(*releaseCluster){
		"clean shutdown":  func(r *releaseCluster) { r.restartAll(func(n *cluster.Node) { n.Stop(r.t) }) },
		"crash":           func(r *releaseCluster) { r.restartAll((*cluster.Node).Kill) },
		"rolling restart": (*releaseCluster).rollWithBalancer,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkUpgrade(t, binary, upgrade)
		})
	}
}

// checkUpgrade writes data to a six-process cluster of a release and upgrades it. Records, committed offsets, transactions and configs must be unchanged,
// the same idempotent producer must continue, and the cluster must become healthy without an operator.
func checkUpgrade(t *testing.T, binary string, upgrade func(*releaseCluster)) {
	r := startRelease(t, binary)
	upgrade(r)
	r.Install(cluster.Binary(t))
	r.AwaitHealthy(r.ctx)
	r.verify()
}

const (
	group             = "readers"
	committedOffset   = 7
	segmentBytes      = "1048576" // The minimum segment.bytes.
	transactionsTopic = "transactions"
)

// releaseCluster is a cluster that an earlier release has formatted and filled with data.
type releaseCluster struct {
	*cluster.Deployment
	t        *testing.T
	ctx      context.Context
	producer *kgo.Client
	history  *history.History
	written  int
}

// reconnecting makes a client follow a restart quickly.
var reconnecting = []kgo.Opt{kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100 * time.Millisecond)}

func startRelease(t *testing.T, binary string) *releaseCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	t.Cleanup(cancel)
	r := &releaseCluster{Deployment: cluster.FormatSixProcesses(ctx, t, binary), t: t, ctx: ctx, history: history.New()}
	r.Options = reconnecting
	r.Start(ctx)
	r.producer = r.NewClient(kgo.DefaultProduceTopic(cluster.Topic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.AllowIdempotentProduceCancellation())
	admin := kadm.NewClient(r.producer)
	_, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "segment.bytes", Value: new(segmentBytes)}}, cluster.Topic)
	r.NoError(err)
	// A second segment gives each partition a closed one, with its indexes and a producer snapshot.
	for segments := 0; segments < 2*cluster.TopicPartitions; {
		r.write()
		found, err := filepath.Glob(filepath.Join(r.Brokers[0].DataDir(), cluster.Topic+"-*", "*.log"))
		r.NoError(err)
		segments = len(found)
	}
	var offsets kadm.Offsets
	offsets.AddOffset(cluster.Topic, 0, committedOffset, -1)
	r.NoError(cluster.Until(ctx, waitTimeout, func(ctx context.Context) error { return admin.CommitAllOffsets(ctx, group, offsets) }))
	_, err = admin.CreateTopic(ctx, 1, 3, nil, transactionsTopic)
	r.NoError(err)
	r.transact("aborted", kgo.TryAbort)
	r.transact("committed", kgo.TryCommit)
	r.AwaitHealthy(ctx)
	return r
}

// write produces about 300 KB to each partition. The keys provide the size.
func (r *releaseCluster) write() {
	r.t.Helper()
	var records []*kgo.Record
	for range 10 * cluster.TopicPartitions {
		value := fmt.Sprint("record-", r.written)
		r.written++
		r.history.Sent(value)
		records = append(records, kgo.KeyStringRecord(strings.Repeat("k", 30_000), value))
	}
	r.NoError(r.producer.ProduceSync(r.ctx, records...).FirstErr())
	for _, record := range records {
		r.history.Acked(string(record.Value), history.Position{Partition: record.Partition, Offset: record.Offset})
	}
}

func (r *releaseCluster) transact(value string, end kgo.TransactionEndTry) {
	r.t.Helper()
	client := r.NewClient(kgo.TransactionalID("writer"), kgo.DefaultProduceTopic(transactionsTopic))
	r.NoError(client.BeginTransaction())
	r.NoError(client.ProduceSync(r.ctx, kgo.StringRecord(value)).FirstErr())
	r.NoError(client.EndTransaction(r.ctx, end))
}

// roll upgrades the controllers and then the brokers, one at a time and under load.
func (r *releaseCluster) roll() {
	defer r.startLoad()()
	for _, n := range r.Nodes {
		n.Stop(r.t)
		n.Binary = cluster.Binary(r.t)
		n.Start(r.t)
		r.AwaitHealthy(r.ctx)
		r.write()
	}
}

// startLoad produces small records without a pause. Stopping it waits until all of them are acknowledged.
func (r *releaseCluster) startLoad() (stop func()) {
	loading, cancel := context.WithCancel(r.ctx)
	var producer sync.WaitGroup
	var acked int
	producer.Go(func() {
		for ; loading.Err() == nil; acked++ {
			record := kgo.StringRecord(fmt.Sprint("load-", acked))
			r.history.Sent(string(record.Value))
			if err := r.producer.ProduceSync(r.ctx, record).FirstErr(); err != nil {
				r.t.Errorf("produce %s: %v", record.Value, err)
				return
			}
			r.history.Acked(string(record.Value), history.Position{Partition: record.Partition, Offset: record.Offset})
		}
	})
	return func() {
		cancel()
		producer.Wait()
		r.t.Logf("the load has written %d records", acked)
		r.written += acked
	}
}

// restartAll stops the brokers and then the controllers, and starts all with the new binary.
func (r *releaseCluster) restartAll(stop func(*cluster.Node)) {
	for _, n := range slices.Backward(r.Nodes) {
		stop(n)
	}
	for _, n := range r.Nodes {
		n.Binary = cluster.Binary(r.t)
		n.Start(r.t)
	}
}

func (r *releaseCluster) verify() {
	r.write()
	records := map[history.Position]string{}
	for _, record := range r.consume(cluster.Topic, r.written) {
		records[history.Position{Partition: record.Partition, Offset: record.Offset}] = string(record.Value)
	}
	if violations := r.history.CheckRecords(records); len(violations) > 0 {
		r.t.Errorf("%d violations, such as %s", len(violations), violations[0])
	}
	var offsets kadm.OffsetResponses
	r.NoError(cluster.Until(r.ctx, waitTimeout, func(ctx context.Context) (err error) {
		offsets, err = kadm.NewClient(r.producer).FetchOffsets(ctx, group)
		return errors.Join(err, offsets.Error())
	}))
	if got, _ := offsets.Lookup(cluster.Topic, 0); got.At != committedOffset {
		r.t.Errorf("the group's offset is %d, want %d", got.At, committedOffset)
	}
	if out := r.Must(r.ctx, "kvorum topic describe "+cluster.Topic+" -o json"); !strings.Contains(out, segmentBytes) {
		r.t.Errorf("the topic has lost its segment.bytes:\n%s", out)
	}
	r.transact("upgraded", kgo.TryCommit)
	if got := r.consume(transactionsTopic, 2); string(got[0].Value) != "committed" || string(got[1].Value) != "upgraded" {
		r.t.Errorf("the committed records are %s and %s", got[0].Value, got[1].Value)
	}
	cluster.SameBytes(r.ctx, r.t, cluster.DataDirs(r.Brokers...), cluster.Topic, cluster.TopicPartitions)
}

// consume reads at least n committed records from the start of a topic.
func (r *releaseCluster) consume(topic string, n int) []*kgo.Record {
	r.t.Helper()
	client := r.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	return cluster.Consume(r.ctx, r.t, client, n)
}
