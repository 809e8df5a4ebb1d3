//go:build processes

package exactlyonce

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

const (
	nodes = 3
	// waitTimeout limits each wait. It allows for a JVM that competes with others for two cores, and for a client request that never gets a response.
	waitTimeout = 3 * time.Minute
	// maxDowntime is the longest delay before a killed node is restarted.
	maxDowntime = 500 * time.Millisecond
	// An application is also killed every killProgramEvery rounds.
	killProgramEvery = 3
)

// testCluster is a cluster whose nodes are killed and restarted.
type testCluster struct {
	*cluster.Clients
	t      *testing.T
	ctx    context.Context
	kit    *peer.Kit // the Apache Kafka release that provides the applications
	nodes  []cluster.Server
	client *kgo.Client
	random *rand.Rand
	topics []string // topics that contain transactions
}

// start starts three combined kvorum nodes, or one Apache Kafka node if KVORUM_BROKER=apache. A killed Apache Kafka node can leave a hanging
// transaction, which its coordinator considers committed although the partitions have no marker.
func start(t *testing.T) *testCluster {
	t.Helper()
	w := &testCluster{t: t, ctx: t.Context(), kit: peer.Require(t, peer.V43), random: rand.New(rand.NewPCG(uint64(envInt(t, "KVORUM_SEED", 1)), 6)),
		topics: []string{"__consumer_offsets"}}
	if os.Getenv("KVORUM_BROKER") == "apache" {
		s := cluster.FormatSingleApache(w.ctx, t, w.kit, w.kit.StartDriver(t), nil)
		s.StartReady(w.ctx, t)
		w.nodes, w.Clients = []cluster.Server{s}, cluster.Connect(t, []string{s.Bootstrap})
	} else {
		d := cluster.StartCombined(w.ctx, t, nodes, nil)
		for _, n := range d.Nodes {
			w.nodes = append(w.nodes, n)
		}
		w.Clients = d.Clients
	}
	w.Options = []kgo.Opt{ // short timeouts for unavailable nodes
		kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100 * time.Millisecond), kgo.DialTimeout(2 * time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	}
	w.Report = func() string {
		ctx, cancel := context.WithTimeout(w.ctx, waitTimeout)
		defer cancel()
		return fmt.Sprint("open transactions: ", w.checkStable(ctx))
	}
	w.client = w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return w
}

var envInt = cluster.EnvInt

// rounds returns KVORUM_SECURED_ROUNDS, which defaults to a tenth of KVORUM_ROUNDS.
func rounds(t *testing.T) int {
	t.Helper()
	return envInt(t, "KVORUM_SECURED_ROUNDS", max(1, envInt(t, "KVORUM_ROUNDS", 20)/10))
}

// create creates a topic that tolerates the loss of one node.
func (w *testCluster) create(topic string, partitions int32) {
	w.t.Helper()
	w.topics = append(w.topics, topic)
	cluster.CreateTopic(w.ctx, w.t, w.Admin(), partitions, int16(len(w.nodes)), cluster.MinISR(max(1, len(w.nodes)-1)), topic)
}

// kill kills a random node and restarts it after a short delay.
func (w *testCluster) kill() {
	w.t.Helper()
	n := w.nodes[w.random.IntN(len(w.nodes))]
	n.Kill()
	time.Sleep(time.Duration(w.random.Int64N(int64(maxDowntime))))
	cluster.StartReady(w.ctx, w.t, n)
}

// follow checks a topic's numbers continuously with a read_committed consumer.
func (w *testCluster) follow(topic string) *numbers {
	w.t.Helper()
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	ctx, cancel := context.WithCancel(w.ctx)
	var n numbers
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { n.observe(r.Partition, r.Offset, string(r.Value)) })
		}
	})
	w.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return &n
}

// read calls observe for each committed record of a topic. The topic must have no open transaction.
func (w *testCluster) read(topic string, observe func(*kgo.Record)) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, waitTimeout)
	defer cancel()
	ends, err := w.Admin().ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		w.t.Fatal(err)
	}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	// The last record of a partition may be a transaction marker.
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			w.t.Fatalf("read %s: did not reach the end offsets %v within %v", topic, left, waitTimeout)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				observe(r)
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
}

// settle aborts the transactions that killed applications left open, as their restarted instances would, and waits until no transaction is open.
func (w *testCluster) settle() {
	w.t.Helper()
	w.Eventually("all transactions have ended", func(ctx context.Context) error {
		listed, err := w.Admin().ListTransactions(ctx, nil, nil)
		for id := range listed {
			err = errors.Join(err, w.fence(ctx, id))
		}
		return err
	})
	w.Eventually("every last stable offset has reached the end offset", w.checkStable)
}

// checkStable returns an error for each partition whose last stable offset is below its end offset.
func (w *testCluster) checkStable(ctx context.Context) error {
	ends, err := w.Admin().ListEndOffsets(ctx, w.topics...)
	if err = errors.Join(err, ends.Error()); err != nil {
		return err
	}
	stable, err := w.Admin().ListCommittedOffsets(ctx, w.topics...)
	err = errors.Join(err, stable.Error())
	stable.Each(func(o kadm.ListedOffset) {
		if end, _ := ends.Lookup(o.Topic, o.Partition); o.Offset != end.Offset {
			err = errors.Join(err, fmt.Errorf("%s-%d has last stable offset %d and end offset %d", o.Topic, o.Partition, o.Offset, end.Offset))
		}
	})
	return err
}

// fence reinitializes a transactional ID, which aborts its open transaction.
func (w *testCluster) fence(ctx context.Context, id string) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = &id, 60_000, -1, -1
	resp, err := req.RequestWith(ctx, w.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return fmt.Errorf("InitProducerId for %s: %w", id, err)
	}
	return nil
}

// fail reports the violations found in a topic.
func (w *testCluster) fail(topic string, problems []string) {
	w.t.Helper()
	for _, what := range problems {
		w.t.Errorf("%s: %s", topic, what)
	}
}
