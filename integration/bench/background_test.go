//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testtier"
)

const (
	// batchVariable sets the size of the batches that background work processes. The default of 1 MB is the worst case, because no fetch can split a batch.
	batchVariable = "KVORUM_BENCH_BATCH_BYTES"
	// A round measures the latency for idlePeriod without work, and then for at most workPeriod with work.
	idlePeriod, workPeriod = 6 * time.Second, 14 * time.Second
	progressInterval       = 20 * time.Millisecond
)

// backgroundCluster is the README's cluster with tiered storage in a directory.
type backgroundCluster struct {
	securedCluster
	tiered *tiering.Client
	bucket string
	// bytes is the size of the partition that the work processes.
	bytes int
}

// backgroundJob is one round of background work on a topic.
type backgroundJob struct {
	topic string
	// start starts the work, and may block until ctx is done.
	start func(ctx context.Context)
	// progress returns the number of bytes processed. It sends no request, because that would affect the latency.
	progress func() int64
}

var backgroundKinds = []struct {
	test, row string
	prepare   func(*backgroundCluster, *testing.T) backgroundJob
}{
	{"upload", "an upload", (*backgroundCluster).prepareUpload},
	{"cold-read", "a cold read", (*backgroundCluster).prepareColdRead},
	{"reassignment", "a reassignment", (*backgroundCluster).prepareReassignment},
	{"scrub", "a scrub", (*backgroundCluster).prepareScrub},
}

// TestBackgroundWork compares the produce latency on the README's cluster during background work with the latency just before the work, at 1,000 records/s
// with replication factor 3. It also reports the throughput of the work, with and without that load, and how a copy and
// saturated producers share the cluster. The temporary directory must be on a disk.
func TestBackgroundWork(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_QUICK")
	rounds := 1
	if full {
		rounds = 3
	}
	for _, kind := range backgroundKinds {
		t.Run(kind.test, func(t *testing.T) {
			c := startBackgroundCluster(t)
			live := dataWorkload{partitions: 6}.open(t, c.securedCluster)
			var idle, busy []time.Duration
			var soloRates, shares []float64
			for range rounds {
				job := kind.prepare(c, t)
				syncDisks()
				touchFreeMemory(t, 2*c.bytes)
				load := startTimedLoad(t, live)
				load.awaitSteadyState(t)
				before := period{time.Now(), time.Now().Add(idlePeriod)}
				time.Sleep(idlePeriod)
				during, rate := c.run(t, job)
				load.stop()
				c.deleteTopic(t, job.topic)
				idle = append(idle, load.latencies(before)...)
				busy = append(busy, load.latencies(during)...)
				job = kind.prepare(c, t)
				syncDisks()
				touchFreeMemory(t, 2*c.bytes)
				_, soloRate := c.run(t, job)
				c.deleteTopic(t, job.topic)
				soloRates = append(soloRates, soloRate)
				shares = append(shares, rate/soloRate)
			}
			noteDuration(t, kvorum, "Produce p99 before "+kind.row, quantile(idle, 0.99))
			ratio := quantile(busy, 0.99).Seconds() / quantile(idle, 0.99).Seconds()
			note(t, kvorum, "Produce p99 during "+kind.row, ratio, fmt.Sprintf("%.2f times that", ratio))
			noteRate(t, kvorum, "Throughput of "+kind.row+" without producers", dataRecordSize, soloRates)
			notePercent(t, kvorum, "Throughput of "+kind.row+" with 1,000 records/s", " of that", shares)
		})
	}
	measureSaturatedCopies(t, rounds)
}

// startBackgroundCluster changes no default except the disk threshold, the retention of deleted topics, and the intervals of uploads and retention.
func startBackgroundCluster(t *testing.T) *backgroundCluster {
	t.Helper()
	d, store := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil), tiering.NewDirectory(t)
	for _, n := range d.Nodes {
		n.AddProperties(t, store.Properties(tiering.Prompt))
		n.AddProperties(t, map[string]string{"kvorum.balancer.disk.threshold.percent": "99"}) // A fairly full disk would suspend the scheduler.
		n.AddProperties(t, map[string]string{"kvorum.topic.restore.window.ms": "0", "log.segment.delete.delay.ms": "1000"})
	}
	d.Start(t.Context())
	return &backgroundCluster{
		securedCluster: securedKvorum(d), tiered: tiering.Connect(t, d.Bootstrap(), d.Security...), bucket: store.Root,
		bytes: cluster.EnvInt(t, "KVORUM_BENCH_TIERED_MIB", 768) << 20,
	}
}

// run runs a job from its first progress until it is nearly complete or workPeriod has passed, and returns that period and the throughput.
func (c *backgroundCluster) run(t *testing.T, job backgroundJob) (p period, bytesPerSecond float64) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() {
		stop()
		running.Wait()
	}()
	running.Go(func() { job.start(ctx) })
	awaitProgress(t, job.progress)
	first := job.progress()
	for p.from = time.Now(); time.Since(p.from) < workPeriod && job.progress() < c.closedBytes(); {
		time.Sleep(progressInterval)
	}
	p.to = time.Now()
	bytesPerSecond = float64(job.progress()-first) / p.to.Sub(p.from).Seconds()
	if job.progress() < c.closedBytes() && bytesPerSecond < 1e6 { // No share is that small, so this figure must not be published.
		t.Fatalf("the work on %s has stalled or never began: %.0f bytes/s after the first %d bytes", job.topic, bytesPerSecond, first)
	}
	return p, bytesPerSecond
}

func awaitProgress(t *testing.T, progress func() int64) {
	t.Helper()
	for started := time.Now(); progress() <= 0; time.Sleep(progressInterval / 4) {
		if time.Since(started) > time.Minute {
			t.Fatal("the work has not started within a minute")
		}
	}
}

// deleteTopic also waits for the removal of the topic's files, which would disturb the next measurement.
func (c *backgroundCluster) deleteTopic(t *testing.T, topic string) {
	t.Helper()
	if _, err := c.Admin().DeleteTopic(t.Context(), topic); err != nil {
		t.Error(err)
	}
	awaitIdleNodes(t, c.processes())
}

// fill creates a partition on the given number of brokers, and writes c.bytes to it. Three segments hold all but the last few records.
func (c *backgroundCluster) fill(t *testing.T, replicas int, configs map[string]string) tiering.Partition {
	t.Helper()
	configs["segment.bytes"] = fmt.Sprint(c.bytes / 3)
	p := c.tiered.Create(name(), configs, c.ids()[:replicas]...)
	batchBytes := kgo.ProducerBatchMaxBytes(int32(cluster.EnvInt(t, batchVariable, 1_000_000)))
	produceBytes(t, c.Bootstrap()[0], p.Topic, dataRecordSize, c.bytes, slices.Concat(c.Security, []kgo.Opt{batchBytes})...)
	return p
}

func (c *backgroundCluster) ids() []int32 {
	return column(c.Nodes, func(n *cluster.Node) int32 { return n.ID })
}

// closedBytes returns a lower bound for the size of the closed segments of a filled partition.
func (c *backgroundCluster) closedBytes() int64 { return int64(c.bytes) * 9 / 10 }

func (c *backgroundCluster) prepareUpload(t *testing.T) backgroundJob {
	p := c.fill(t, 3, map[string]string{"remote.storage.enable": "true", "remote.log.copy.disable": "true"})
	return backgroundJob{
		topic: p.Topic,
		start: func(context.Context) {
			c.tiered.SetConfigs(p.Topic, map[string]string{"remote.log.copy.disable": "false"})
		},
		progress: func() int64 { return sizeOfFiles(filepath.Join(c.bucket, tiering.Prefix, p.Topic+"-*", "0", "*.log*")) },
	}
}

// prepareColdRead runs the consumer in its own process, so that its garbage collection does not delay the producer. It prints one byte per record.
func (c *backgroundCluster) prepareColdRead(t *testing.T) backgroundJob {
	p := c.fill(t, 3, map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "1"})
	p.AwaitOffset(tiering.EarliestLocal, "reach the active segment", func(start int64) bool { return start >= c.closedBytes()/dataRecordSize })
	output := filepath.Join(t.TempDir(), "consumed")
	return backgroundJob{
		topic: p.Topic,
		start: func(ctx context.Context) {
			_, _ = c.Run(ctx, fmt.Sprintf(`exec kvorum topic consume %s -f '\n' > %s`, p.Topic, output))
		},
		progress: func() int64 { return sizeOfFiles(output) * dataRecordSize },
	}
}

// prepareReassignment adds a third replica, because three brokers cannot move one of three.
func (c *backgroundCluster) prepareReassignment(t *testing.T) backgroundJob {
	p := c.fill(t, 2, map[string]string{})
	return backgroundJob{
		topic: p.Topic,
		start: func(ctx context.Context) {
			responses, err := c.Admin().AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{p.Topic: {p.Index: c.ids()}})
			if err = errors.Join(err, responses.Error()); err != nil {
				t.Error(err)
			}
		},
		progress: func() int64 { return sizeOfFiles(filepath.Join(c.Nodes[2].DataDir(), p.String(), "*.log")) },
	}
}

// prepareScrub reports the progress of one broker. All three read at the same rate.
func (c *backgroundCluster) prepareScrub(t *testing.T) backgroundJob {
	p := c.fill(t, 3, map[string]string{})
	before := deviceReads(t, c.Nodes[0])
	progress := func() int64 { return max(int64(deviceReads(t, c.Nodes[0])-before)-32<<20, 0) } // The node also reads its evicted pages.
	return backgroundJob{topic: p.Topic, progress: progress, start: func(ctx context.Context) {
		// The command is interrupted, because its polls authenticate with every broker. A background pass has no such cost.
		ctx, interrupt := context.WithCancel(ctx)
		var command sync.WaitGroup
		command.Go(func() { _, _ = c.Run(ctx, "exec kvorum cluster scrub --topics "+p.Topic) })
		for ctx.Err() == nil && progress() == 0 {
			time.Sleep(5 * time.Millisecond)
		}
		interrupt()
		command.Wait()
	}}
}

// sizeOfFiles returns the total size of the files that match a pattern.
func sizeOfFiles(pattern string) (bytes int64) {
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// timedLoad produces 1,000 records/s without interruption, so that the brokers see the same load before and during the work.
type timedLoad struct {
	stop func()

	mu      sync.Mutex
	records []period // from the send to the acknowledgement
}

type period struct{ from, to time.Time }

func startTimedLoad(t *testing.T, topic dataTopic) *timedLoad {
	t.Helper()
	client, err := kgo.NewClient(topic.options(kgo.SeedBrokers(topic.bootstrap), kgo.DefaultProduceTopic(topic.name), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	l, value := &timedLoad{stop: func() { cancel(); producing.Wait() }}, randomBytes(dataRecordSize)
	t.Cleanup(l.stop)
	producing.Go(func() {
		defer client.Close()
		for due := time.Now(); ctx.Err() == nil; due = due.Add(time.Millisecond) {
			time.Sleep(time.Until(due))
			sent := time.Now()
			client.Produce(t.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("produce: %v", err)
				}
				l.mu.Lock()
				defer l.mu.Unlock()
				l.records = append(l.records, period{sent, time.Now()})
			})
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return l
}

// awaitSteadyState waits until the producer has connected and the disk has recovered from the preparation, which would otherwise inflate the latency without
// work, and thereby flatter the ratio.
func (l *timedLoad) awaitSteadyState(t *testing.T) {
	t.Helper()
	const steadyLatency = 50 * time.Millisecond
	for started := time.Now(); time.Since(started) < 20*time.Second; {
		second := period{time.Now(), time.Now().Add(time.Second)}
		time.Sleep(time.Second + steadyLatency)
		if all := l.latencies(second); len(all) >= 990 && quantile(all, 0.99) < steadyLatency {
			return
		}
	}
	t.Log("the latency without work has not settled")
}

// latencies returns the latencies of the records that were sent in a period.
func (l *timedLoad) latencies(p period) (all []time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.records {
		if r.from.After(p.from) && r.from.Before(p.to) {
			all = append(all, r.to.Sub(r.from))
		}
	}
	return all
}
