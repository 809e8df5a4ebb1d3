//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/history"
	"kvorum/integration/kit/peer"
)

const (
	producers  = 3
	members    = 2
	nodeGroup  = "readers"
	nodeKills  = 3 // number of kills if KVORUM_ROUNDS is not set
	batchLimit = 20
	// nodePause is the pause between a producer's batches. It keeps the histories of hundreds of rounds small enough to fit in memory.
	nodePause = 5 * time.Millisecond
)

// TestKillNode repeatedly kills a single-node cluster under idempotent producers and a consumer group whose members join and leave. It checks that no
// acknowledged record is lost, duplicated or reordered. KVORUM_BROKER=apache uses an Apache Kafka node instead of kvorum, to validate the harness.
func TestKillNode(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	rounds, seed := number(t, "KVORUM_ROUNDS", nodeKills), number(t, "KVORUM_SEED", 1)
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	node := startSingle(ctx, t)
	l := startNodeLoad(ctx, t, node.Bootstrap)
	l.awaitAcksAfter(t, time.Now())
	var recoveries []time.Duration
	for range rounds {
		time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond) // Vary the timing of the kills.
		killed := time.Now()
		node.Kill()
		node.StartReady(ctx, t)
		l.awaitAcksAfter(t, killed)
		recoveries = append(recoveries, time.Since(killed))
	}
	l.finish()
	l.check(ctx, t)
	_, _, records := l.history.Counts()
	polled, committed := l.group.Counts()
	slices.Sort(recoveries)
	t.Logf("%d rounds from seed %d: %d records acknowledged, %d polled, %d committed; "+
		"from a kill to the next acknowledged record and commit: p50 %v, worst %v",
		rounds, seed, records, polled, committed, recoveries[len(recoveries)/2].Round(time.Millisecond),
		recoveries[len(recoveries)-1].Round(time.Millisecond))
}

// startSingle starts a kvorum node, or an Apache Kafka node if KVORUM_BROKER=apache.
func startSingle(ctx context.Context, t *testing.T) *cluster.Single {
	t.Helper()
	var s *cluster.Single
	if os.Getenv("KVORUM_BROKER") == "apache" {
		kit := peer.Require(t, peer.V43)
		s = cluster.FormatSingleApache(ctx, t, kit, kit.StartDriver(t), nil)
	} else {
		s = cluster.FormatSingleKvorum(ctx, t, nil)
	}
	s.StartReady(ctx, t)
	return s
}

// nodeLoad is the workload of TestKillNode and of the tests that use a testbed.
type nodeLoad struct {
	bootstrap []string
	auth      []kgo.Opt // TLS and SASL options for a secured cluster
	history   *history.History
	group     *history.Group
	stop      context.CancelFunc
	running   sync.WaitGroup
	written   atomic.Pointer[time.Time] // send time of the last acknowledged record
	committed atomic.Pointer[time.Time] // send time of the last acknowledged commit
	writes    writeStats
}

// writeStats records the producers' errors, and the longest period in which no write was acknowledged.
type writeStats struct {
	sync.Mutex
	errors []string // at most maxWriteErrors
	// gap is the longest period without an acknowledgement since gap was last reset. acked is the time of the last acknowledgement.
	gap   time.Duration
	acked time.Time
}

const maxWriteErrors = 100

// note records the outcome of a write.
func (r *writeStats) note(err error) {
	r.Lock()
	defer r.Unlock()
	if err == nil {
		now := time.Now()
		r.gap, r.acked = max(r.gap, now.Sub(r.acked)), now
	} else if len(r.errors) < maxWriteErrors {
		r.errors = append(r.errors, err.Error())
	}
}

// count returns the number of failed writes, up to maxWriteErrors.
func (r *writeStats) count() int {
	r.Lock()
	defer r.Unlock()
	return len(r.errors)
}

// takeGap returns the longest gap so far, including the current one, and resets it.
func (r *writeStats) takeGap() time.Duration {
	r.Lock()
	defer r.Unlock()
	defer func() { r.gap = 0 }()
	return max(r.gap, time.Since(r.acked))
}

func (l *nodeLoad) client(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(l.options(options...)...)
}

// options returns client options with short timeouts and a retry backoff below the default of 250 ms, so that the tests measure the cluster rather
// than the client.
func (l *nodeLoad) options(more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(l.bootstrap...), kgo.AlwaysRetryEOF(), kgo.MetadataMinAge(100 * time.Millisecond), kgo.DialTimeout(2 * time.Second),
		kgo.RequestTimeoutOverhead(2 * time.Second), kgo.ProduceRequestTimeout(5 * time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, slices.Concat(l.auth, more)...)
}

func newNodeLoad(ctx context.Context, bootstrap []string) *nodeLoad {
	return &nodeLoad{bootstrap: bootstrap, auth: peer.ClientOptions(ctx), history: history.New(), group: history.NewGroup()}
}

// startNodeLoad creates recordsTopic with a replica on every broker, and starts the clients.
func startNodeLoad(ctx context.Context, t *testing.T, bootstrap ...string) *nodeLoad {
	t.Helper()
	l := newNodeLoad(ctx, bootstrap)
	client := cluster.NewClient(t, l.options()...)
	defer client.Close()
	cluster.CreateTopic(ctx, t, kadm.NewClient(client), partitions, int16(len(bootstrap)), nil, recordsTopic)
	ctx, l.stop = context.WithCancel(ctx)
	t.Cleanup(l.finish)
	for p := range producers {
		l.running.Go(func() { l.produce(ctx, t, p) })
	}
	for m := range members {
		l.running.Go(func() { l.consume(ctx, t, m) })
	}
	return l
}

// finish stops the clients and waits for them.
func (l *nodeLoad) finish() {
	l.stop()
	l.running.Wait()
}

// produce sends small batches of numbered records with an idempotent producer. The outcome of a failed record is unknown (history.Maybe), and its
// number is never sent again.
func (l *nodeLoad) produce(ctx context.Context, t *testing.T, sender int) {
	// Allow cancellation, which happens only at the end of the test. If a failed test has killed its nodes, the client would otherwise wait forever.
	client, err := l.client(kgo.DefaultProduceTopic(recordsTopic), kgo.ProducerLinger(time.Millisecond),
		kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		t.Error(err)
		return
	}
	defer client.Close()
	random := rand.New(rand.NewPCG(uint64(sender), 2))
	for n := 0; ctx.Err() == nil; {
		start := time.Now()
		var records []*kgo.Record
		for range 1 + random.IntN(batchLimit) {
			value := fmt.Sprintf("sender%d-%d", sender, n)
			l.history.Sent(value)
			records = append(records, kgo.KeyStringRecord(fmt.Sprint(n%7), value))
			n++
		}
		for _, result := range client.ProduceSync(ctx, records...) {
			if result.Err == nil {
				l.history.Acked(string(result.Record.Value), history.Position{Partition: result.Record.Partition, Offset: result.Record.Offset})
				l.written.Store(&start)
			}
			if ctx.Err() == nil {
				l.writes.note(result.Err)
			}
		}
		time.Sleep(nodePause)
	}
}

// consume runs one member of the group. The member polls and commits, and periodically leaves and rejoins, so that kills coincide with rebalances.
func (l *nodeLoad) consume(ctx context.Context, t *testing.T, member int) {
	random := rand.New(rand.NewPCG(uint64(member), 3))
	for life := 0; ctx.Err() == nil; life++ {
		length := time.Duration(1000+random.IntN(4000)) * time.Millisecond
		if member == 0 { // One member has to outlast the default group.initial.rebalance.delay.ms, or the group never consumes.
			length += 20 * time.Second
		}
		if err := l.runSession(ctx, fmt.Sprintf("member%d-%d", member, life), length); err != nil {
			t.Error(err)
			return
		}
	}
}

// runSession joins the group, consumes for the given time and leaves.
func (l *nodeLoad) runSession(ctx context.Context, name string, length time.Duration) error {
	var generation atomic.Int64
	client, err := l.client(
		kgo.ConsumeTopics(recordsTopic), kgo.ConsumerGroup(nodeGroup), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.SessionTimeout(6*time.Second), kgo.RebalanceTimeout(6*time.Second),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { generation.Add(1) }),
	)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	for ctx.Err() == nil {
		fetches := client.PollRecords(ctx, 500)
		start := time.Now()
		next := map[int32]int64{}
		var records []*kgo.Record
		fetches.EachRecord(func(r *kgo.Record) {
			l.group.Polled(name, int(generation.Load()), history.Position{Partition: r.Partition, Offset: r.Offset})
			next[r.Partition], records = r.Offset+1, append(records, r)
		})
		// Wait for a commit even after cancellation, so that its outcome is known.
		commitCtx, done := context.WithTimeout(context.WithoutCancel(ctx), operationTimeout)
		if len(records) > 0 && client.CommitRecords(commitCtx, records...) == nil {
			for partition, offset := range next {
				l.group.Committed(partition, offset)
			}
			l.committed.Store(&start)
		}
		done()
		client.AllowRebalance()
	}
	return nil
}

// awaitAcksAfter waits until a record and a commit that were sent after moment have been acknowledged.
func (l *nodeLoad) awaitAcksAfter(t *testing.T, moment time.Time) {
	t.Helper()
	if l.waitAfter(moment) >= 0 {
		return
	}
	t.Fatalf("no record and commit were acknowledged within %v; the last acknowledged ones were sent at %v and %v, want after %v; the brokers report:\n%s",
		recoveryTimeout, l.written.Load(), l.committed.Load(), moment, l.views(peer.WithClientOptions(t.Context(), l.auth...)))
}

// views returns each broker's view of the partition leaders and ISRs.
func (l *nodeLoad) views(ctx context.Context) string {
	var all []string
	for _, address := range l.bootstrap {
		all = append(all, inSync(ctx, address))
	}
	return strings.Join(all, "\n")
}

// waitAfter is like awaitAcksAfter, but returns the time since moment, or -1 on a timeout.
func (l *nodeLoad) waitAfter(moment time.Time) time.Duration {
	for ; time.Since(moment) < recoveryTimeout; time.Sleep(time.Millisecond) {
		written, committed := l.written.Load(), l.committed.Load()
		if written != nil && committed != nil && written.After(moment) && committed.After(moment) {
			return time.Since(moment)
		}
	}
	return -1
}

// check reads all records and offsets back and compares them with the histories.
func (l *nodeLoad) check(ctx context.Context, t *testing.T) {
	t.Helper()
	violations := l.violations(ctx, t)
	for _, v := range violations[:min(len(violations), 20)] {
		t.Error(v)
	}
	if len(violations) > 20 {
		t.Errorf("and %d more violations", len(violations)-20)
	}
}

// violations returns the differences between the histories and what is read back.
func (l *nodeLoad) violations(ctx context.Context, t *testing.T) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	client := cluster.NewClient(t, l.options()...)
	defer client.Close()
	admin := kadm.NewClient(client)
	var listed kadm.ListedOffsets
	var offsets kadm.OffsetResponses
	cluster.Eventually(ctx, t, "the final offsets are fetched", func(ctx context.Context) (err error) { // A leader may still be changing.
		listed, err = admin.ListEndOffsets(ctx, recordsTopic)
		if err = errors.Join(err, listed.Error()); err != nil {
			return err
		}
		offsets, err = admin.FetchOffsets(ctx, nodeGroup)
		return errors.Join(err, offsets.Error())
	})
	ends, committed := map[int32]int64{}, map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	offsets.Each(func(o kadm.OffsetResponse) { committed[o.Partition] = o.At })
	return slices.Concat(l.history.CheckRecords(readRecords(ctx, t, l.bootstrap[0])), l.group.Check(committed, ends))
}
