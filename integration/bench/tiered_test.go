package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/broker/remote/object"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/integration/kit/tiering"
	"kvorum/internal/testkit/testminio"
	"kvorum/internal/testkit/testtier"
)

const (
	// historyVariable sets the size in MiB of the history that is read. The partition that gains a replica is five times as large.
	historyVariable = "KVORUM_BENCH_TIERED_MIB"
	// historySegments is the number of segments in a history.
	historySegments = 32
	// addedLatency is the time to the first byte of a typical S3 service.
	addedLatency = 30 * time.Millisecond
)

// pluginCache gives Aiven's plugin the cache and the read-ahead that it lacks by default. kvorum's default cache has the same size.
var pluginCache = map[string]string{
	"rsm.config.fetch.chunk.cache.class": "io.aiven.kafka.tieredstorage.fetch.cache.MemoryChunkCache",
	"rsm.config.fetch.chunk.cache.size":  fmt.Sprint(256 << 20), "rsm.config.fetch.chunk.cache.prefetch.max.size": fmt.Sprint(16 << 20),
}

// tieredCluster is one controller and two brokers with tiered storage. All partitions are on the first broker, unless a benchmark adds a replica.
type tieredCluster struct {
	*testCluster
	*tiering.Client
	store        *tiering.Store
	historyBytes int
}

func startTiered(t *testing.T, s side, store *tiering.Store, more map[string]string) *tieredCluster {
	t.Helper()
	mib := 32
	if full {
		mib = 2048
	}
	properties := store.Properties(nodeProperties, tiering.Prompt, tiering.CatalogOn(2), more)
	c := &tieredCluster{testCluster: &testCluster{side: s}, store: store, historyBytes: cluster.EnvInt(t, historyVariable, mib) << 20}
	c.quorum = s.format(t, cluster.Options{Size: 1, Properties: properties})
	if s == kvorum {
		properties["kvorum.topic.restore.window.ms"] = "0"
		for _, n := range c.quorum.FormatKvorumBrokers(t.Context(), t, 2, properties) {
			c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Client)
		}
	} else {
		kit := requireApache(t)
		maps.Copy(properties, tiering.PluginAt(kit.TieredStoragePlugin(t)))
		maps.Copy(properties, pluginCache)
		for _, n := range c.quorum.FormatBrokers(t.Context(), t, kit.StartDriver(t), properties, kit, kit) {
			n.JVM = peer.ServerJVM // The plugin's cache does not fit into the heap of a smoke test.
			c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Listener)
		}
	}
	c.quorum.Start(t.Context(), t)
	for _, b := range c.brokers {
		b.Start(t)
		b.WaitReady(t.Context(), t)
	}
	c.Client = tiering.Connect(t, c.clients)
	c.Create("steady", nil, c.ids[0])
	return c
}

func (c *tieredCluster) segmentBytes() int {
	return max(tiering.SegmentBytes, c.historyBytes/historySegments)
}

// createHistory creates a tiered topic with the given configs, and fills it.
func (c *tieredCluster) createHistory(t *testing.T, bytes int, configs map[string]string) tiering.Partition {
	t.Helper()
	configs["remote.storage.enable"], configs["segment.bytes"] = "true", fmt.Sprint(c.segmentBytes())
	p := c.Create(name(), configs, c.ids[0])
	produceBytes(t, c.clients[0], p.Topic, tiering.RecordBytes, bytes)
	syncDisks()
	return p
}

// awaitLocalBytes waits until the leader has deleted enough copied segments. It fails if a wait of tiering.Timeout brings no progress.
func awaitLocalBytes(p tiering.Partition, bytes int) {
	for start, want := int64(0), p.Offset(tiering.Latest)-int64(bytes/tiering.RecordBytes); start < want; {
		start = p.AwaitOffset(tiering.EarliestLocal, "rise", func(next int64) bool { return next > start })
	}
}

// remove deletes a topic and waits until its objects are gone, so that their deletion does not slow down the next round.
func (c *tieredCluster) remove(t *testing.T, p tiering.Partition) {
	t.Helper()
	removeAndWait(t, c.clients[0], p.Topic)
	c.Eventually("the deletion of the objects", func(ctx context.Context) error {
		for o, err := range c.store.List(ctx, tiering.Prefix+p.Topic+"-") {
			return errors.Join(err, errors.New(o.Key+" remains"))
		}
		return nil
	})
}

// TestTieredStorage compares kvorum with Apache Kafka and Aiven's plugin, on a directory.
func TestTieredStorage(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	var both []*tieredCluster
	for _, s := range comparedSides() {
		both = append(both, startTiered(t, s, tiering.NewDirectory(t), nil))
	}
	compareHistory(t, both)
	compareNewReplica(t, both)
}

// historyRound is the result of reading one history locally, uploading it, and reading it twice from the store.
type historyRound struct {
	upload, read sample
	// These are produce latencies on another topic. readingLocally shows how much of the latency any unthrottled consumer causes.
	idle, readingLocally, uploading, reading []time.Duration
}

// compareHistory measures uploads and cold reads, and their effect on produce latency. A sequential read of a history that exceeds the brokers' caches
// gets no cache hits.
func compareHistory(t *testing.T, both []*tieredCluster) {
	rounds := compare(t, "history", both, nodeWarmup, func(c *tieredCluster) (r historyRound, cost float64) {
		p := c.createHistory(t, c.historyBytes, map[string]string{"remote.log.copy.disable": "true"})
		defer c.remove(t, p)
		r.idle = steady(t, c.clients[0], "steady", 1000, sizes.steady)
		r.readingLocally = c.latencyDuring(t, func() { c.readHistory(t, p) })
		r.uploading = c.latencyDuring(t, func() {
			r.upload = c.measure(t, func() {
				c.SetConfigs(p.Topic, map[string]string{"remote.log.copy.disable": "false", "local.retention.bytes": "1"})
				awaitLocalBytes(p, c.segmentBytes())
			})
		})
		syncDisks()
		r.read = c.measure(t, func() { c.readHistory(t, p) })
		r.reading = c.latencyDuring(t, func() { c.readHistory(t, p) })
		return r, 1e9 / r.read.rate
	})
	for _, c := range both {
		r, size := rounds[c.side], fmt.Sprintf("%d MiB", c.historyBytes>>20)
		noteRate(t, c.side, "Upload of "+size, tiering.RecordBytes, column(r, func(r historyRound) float64 { return r.upload.rate }))
		noteRate(t, c.side, "Cold read of "+size, tiering.RecordBytes, column(r, func(r historyRound) float64 { return r.read.rate }))
		noteCPU(t, c.side, "CPU time, cold read", column(r, func(r historyRound) float64 { return r.read.cpu }))
		notePercentile := func(when string, latencies func(historyRound) []time.Duration) {
			noteDuration(t, c.side, "Produce latency at 1,000 records/s, p99, "+when, quantile(slices.Concat(column(r, latencies)...), 0.99))
		}
		notePercentile("idle", func(r historyRound) []time.Duration { return r.idle })
		notePercentile("during a local read", func(r historyRound) []time.Duration { return r.readingLocally })
		notePercentile("during the upload", func(r historyRound) []time.Duration { return r.uploading })
		notePercentile("during a cold read", func(r historyRound) []time.Duration { return r.reading })
	}
}

// measure returns the throughput and the nodes' CPU time per gigabyte of a transfer of one history.
func (c *tieredCluster) measure(t *testing.T, transfer func()) sample {
	cpu, started, bytes := c.cpuSeconds(t), time.Now(), float64(c.historyBytes)
	transfer()
	return sample{rate: bytes / time.Since(started).Seconds(), cpu: (c.cpuSeconds(t) - cpu) / (bytes / 1e9)}
}

func (c *tieredCluster) readHistory(t *testing.T, p tiering.Partition) {
	consumeBytes(t, c.clients[0], p.Topic, c.historyBytes/tiering.RecordBytes)
}

// latencyDuring returns the produce latencies while work runs.
func (c *tieredCluster) latencyDuring(t *testing.T, work func()) (latencies []time.Duration) {
	ctx, stop := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	defer producing.Wait()
	defer stop()
	producing.Go(func() {
		latencies = steadyWhile(t, c.clients[0], "steady", 1000, func(time.Duration) bool { return ctx.Err() == nil })
	})
	time.Sleep(sizes.steady / 10) // The producer connects.
	work()
	return
}

// compareNewReplica measures the time from a reassignment until the new replica is in sync.
func compareNewReplica(t *testing.T, both []*tieredCluster) {
	total := 5 * both[0].historyBytes
	local, partitions := total/100, map[side]tiering.Partition{}
	for _, c := range both {
		p := c.createHistory(t, total, map[string]string{"local.retention.bytes": fmt.Sprint(local)})
		awaitLocalBytes(p, local+c.segmentBytes())
		partitions[c.side] = p
	}
	row := fmt.Sprintf("New replica of a %d MiB partition with local.retention.bytes of %d MiB", total>>20, local>>20)
	rounds := compare(t, row, both, nextWarmup, func(c *tieredCluster) (time.Duration, float64) {
		p := partitions[c.side]
		p.Reassign(c.ids[0])
		awaitIdleNodes(t, c.processes())
		started := time.Now()
		p.Reassign(c.ids...)
		took := time.Since(started)
		return took, took.Seconds()
	})
	for _, c := range both {
		noteSpread(t, c.side, row, rounds[c.side])
	}
}

// minioRound is the result of one cold read and one plain download. CPU times are in seconds per gigabyte of the cold read.
type minioRound struct {
	read                                 sample
	serverCPU, consumerCPU, downloadRate float64
}

// TestTieredStorageOnMinIO measures kvorum alone, because the test kit has only the file system backend of Aiven's plugin.
func TestTieredStorageOnMinIO(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	store := tiering.StartMinIO(t)
	c := startTiered(t, kvorum, store, nil)
	p := c.createHistory(t, c.historyBytes, map[string]string{"local.retention.bytes": "1"})
	awaitLocalBytes(p, c.segmentBytes())

	rounds := compare(t, "cold read", []*tieredCluster{c}, nextWarmup, func(c *tieredCluster) (r minioRound, cost float64) {
		server, consumer, gigabytes := programSeconds("minio"), readStat("/proc/self/stat").cpu, float64(c.historyBytes)/1e9
		r.read = c.measure(t, func() { c.readHistory(t, p) })
		r.serverCPU, r.consumerCPU = (programSeconds("minio")-server)/gigabytes, (readStat("/proc/self/stat").cpu-consumer)/gigabytes
		r.downloadRate = c.download(t)
		return r, 1e9 / r.read.rate
	})[kvorum]
	noteRate(t, kvorum, fmt.Sprintf("MinIO: cold read of %d MiB", c.historyBytes>>20), tiering.RecordBytes,
		column(rounds, func(r minioRound) float64 { return r.read.rate }))
	noteRate(t, kvorum, "MinIO: plain download of the same objects", tiering.RecordBytes, column(rounds, func(r minioRound) float64 { return r.downloadRate }))
	noteCPU(t, kvorum, "MinIO: CPU time of the nodes, cold read", column(rounds, func(r minioRound) float64 { return r.read.cpu }))
	noteCPU(t, kvorum, "MinIO: CPU time of MinIO, cold read", column(rounds, func(r minioRound) float64 { return r.serverCPU }))
	noteCPU(t, kvorum, "MinIO: CPU time of the consumer, cold read", column(rounds, func(r minioRound) float64 { return r.consumerCPU }))

	proxy := testminio.StartProxy(t, store.URL)
	proxy.Set(testminio.Healthy, addedLatency)
	c.brokers[0].(*cluster.Node).AddProperties(t, map[string]string{tiering.EndpointProperty: proxy.URL})
	var waits []time.Duration
	for round := range sizes.measuredRounds {
		waits = append(waits, c.firstRemoteRecord(t, p, int64((round*c.segmentBytes()+c.segmentBytes()/2)/tiering.RecordBytes)))
	}
	noteSpread(t, kvorum, fmt.Sprintf("MinIO: first record of a cold read, with %v added to each request", addedLatency), waits)
}

// download reads the segments in the store sequentially, and returns the throughput.
func (c *tieredCluster) download(t *testing.T) float64 {
	t.Helper()
	var total int64
	started := time.Now()
	for o, err := range c.store.List(t.Context(), tiering.Prefix) {
		if err != nil {
			t.Fatal(err)
		} else if !strings.HasSuffix(o.Key, string(object.LogObject)) {
			continue
		}
		body, err := c.store.Get(t.Context(), o.Key, 0, -1)
		if err != nil {
			t.Fatal(err)
		}
		n, err := io.Copy(io.Discard, body)
		if err = errors.Join(err, body.Close()); err != nil {
			t.Fatal(err)
		}
		total += n
	}
	return float64(total) / time.Since(started).Seconds()
}

// firstRemoteRecord restarts the leader to empty its cache, and returns the time that a connected consumer then waits for the record at an offset.
func (c *tieredCluster) firstRemoteRecord(t *testing.T, p tiering.Partition, offset int64) time.Duration {
	t.Helper()
	c.brokers[0].Stop(t)
	c.brokers[0].Start(t)
	p.AwaitOffset(tiering.LatestTiered, "be known", func(last int64) bool { return last >= 0 })
	fetch := func(ctx context.Context, offset int64) error {
		results, err := c.Fetch(ctx, c.ids[0], tiering.Position{Partition: p, Offset: offset})
		if err == nil && len(results[0].RecordBatches) == 0 {
			err = errors.Join(errors.New("no records"), kerr.ErrorForCode(results[0].ErrorCode))
		}
		return err
	}
	last := p.Offset(tiering.Latest) - 1
	c.Eventually("a local record", func(ctx context.Context) error { return fetch(ctx, last) })
	awaitIdleMachine(t)
	started := time.Now()
	c.Eventually("a remote record", func(ctx context.Context) error { return fetch(ctx, offset) })
	return time.Since(started)
}
