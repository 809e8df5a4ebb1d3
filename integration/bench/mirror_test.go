package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/slowlink"
	"kvorum/internal/testkit/testtier"
)

const (
	mirrorPartitions  = 12
	mirrorRecordBytes = 1024
	mirrorRate        = 10_000 // records per second in the lag benchmark
	backlogTopic      = "backlog"
)

// mirrorSize is the amount of work in TestMirror.
type mirrorSize struct {
	backlog        int64 // records
	lagRound       time.Duration
	promotedTopics int // of 100 partitions each
	rounds         int // of the benchmarks without MirrorMaker 2
}

// mirrorSites is an Apache Kafka source with one node, and a kvorum destination with three controllers and three brokers.
type mirrorSites struct {
	mirrorSize
	source      *peer.Node
	link        *slowlink.Link // leads to a second listener of the source
	destination *testCluster
	admin       *kadm.Client // of the destination
	shell       *cluster.Shell
	values      [][]byte
	// resumed is when the latest mirror was started, and resumedCPU is the CPU time that had been used until then.
	resumed    time.Time
	resumedCPU copyCost
}

// copier copies topics from the source to the destination.
type copier interface {
	subject
	// copyTopic starts to copy a topic. remove stops the copying and deletes the target topic.
	copyTopic(t *testing.T, topic string) (target string, remove func())
}

// TestMirror compares a mirror with MirrorMaker 2 between the same two clusters. It then measures a mirror across a slow link, and a promotion.
// Only the subtest "loopback" needs MirrorMaker 2, so -run '^TestMirror$/distance' takes about a minute.
func TestMirror(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	size := mirrorSize{backlog: 48 << 10, lagRound: 300 * time.Millisecond, promotedTopics: 1, rounds: 1}
	if full {
		size = mirrorSize{backlog: 768 << 10, lagRound: 3 * time.Second, promotedTopics: 10, rounds: 3}
	}
	m := startMirrorSites(t, size)
	t.Run("loopback", func(t *testing.T) { // The worker ends with this subtest.
		both := []copier{startConnectWorker(t, m), m}
		m.compareThroughput(t, both)
		m.compareLag(t, both)
	})
	t.Run("distance", func(t *testing.T) { m.measureSlowLink(t, "50 ms round trip: ", backlogTopic, m.backlog) })
	t.Run("distance with one partition", func(t *testing.T) {
		topic, records := name(), m.backlog/2
		m.fill(t, topic, 1, records)
		m.measureSlowLink(t, "50 ms round trip, one partition: ", topic, records)
	})
	t.Run("promotion", m.measurePromotion)
}

func startMirrorSites(t *testing.T, size mirrorSize) *mirrorSites {
	kit, addresses := requireApache(t), loopback.Addresses(t, 3)
	m := &mirrorSites{mirrorSize: size, link: slowlink.NewDelayed(t, addresses[2], mirrorRoundTrip), shell: cluster.NewShell(t, cluster.Binary(t), nil, 9091)}
	listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,DISTANT://", addresses[0], addresses[1])
	m.source = &peer.Node{Kit: kit, ID: 1, ClusterID: "bWlycm9yLWJlbmNobWFyaw", Dir: t.TempDir(), Listener: addresses[0], Controller: addresses[1],
		Bootstrap: addresses[1:2], Properties: map[string]string{
			"listeners": listeners + addresses[2], "advertised.listeners": listeners + m.link.Addr(),
			"listener.security.protocol.map":   "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,DISTANT:PLAINTEXT",
			"offsets.topic.replication.factor": "1", "socket.send.buffer.bytes": "-1",
		}}
	m.source.Format(t.Context(), t, kit.StartDriver(t))
	m.source.Start(t)
	m.destination, _ = startCluster(t, kvorum, "steady", 1)
	m.admin = kadm.NewClient(m.destination.client(t))
	m.source.WaitReady(t.Context(), t)

	random := rand.NewChaCha8([32]byte{})
	for range 4096 { // This is far more than a batch holds, so LZ4 removes only the half of each value that is not random.
		value := make([]byte, mirrorRecordBytes)
		_, _ = random.Read(value[:mirrorRecordBytes/2]) // Read never fails.
		m.values = append(m.values, value)
	}
	m.fill(t, backlogTopic, mirrorPartitions, m.backlog)
	return m
}

// fill creates a topic at the source, and spreads records over its partitions.
func (m *mirrorSites) fill(t *testing.T, topic string, partitions int32, records int64) {
	t.Helper()
	createOn(t, m.source.Listener, topic, partitions, 1)
	producer := m.producer(t, kgo.ProducerLinger(100*time.Millisecond), kgo.ProducerBatchMaxBytes(256<<10))
	written := kgo.AbortingFirstErrPromise(producer)
	for i := range records {
		record := &kgo.Record{Topic: topic, Partition: int32(i) % partitions, Value: m.values[i/int64(partitions)%int64(len(m.values))]}
		producer.Produce(t.Context(), record, written.Promise())
	}
	if err := written.Err(); err != nil {
		t.Fatal(err)
	}
}

// producer returns a client of the source that compresses with LZ4.
func (m *mirrorSites) producer(t *testing.T, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	source := &testCluster{clients: []string{m.source.Listener}}
	return source.client(t, append(more, kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.UnknownTopicRetries(-1))...)
}

func (m *mirrorSites) implementation() side { return kvorum }
func (m *mirrorSites) processes() []running { return append(m.destination.processes(), m.source) }

// command runs a `kvorum mirror` command against the destination.
func (m *mirrorSites) command(t *testing.T, arguments ...string) {
	t.Helper()
	if _, err := m.shell.Run(t.Context(), fmt.Sprintf("kvorum mirror %s -b %s", strings.Join(arguments, " "), m.destination.clients[0])); err != nil {
		t.Fatal(err)
	}
}

// create creates a paused mirror and resumes it, so that the test fetch of the preflight is over before the copying starts.
func (m *mirrorSites) create(t *testing.T, source string, topics ...string) (mirror string) {
	t.Helper()
	mirror = name()
	m.command(t, "create", mirror, "--source", source, "--topics", "'"+strings.Join(topics, "|")+"'", "--replicas 3 --paused")
	m.resumed, m.resumedCPU = time.Now(), m.used(t, m)
	m.command(t, "resume", mirror)
	return mirror
}

func (m *mirrorSites) remove(t *testing.T, mirror string, topics ...string) {
	t.Helper()
	m.command(t, "delete", mirror, "--yes")
	for _, topic := range topics {
		removeOn(t, m.destination.clients[0], topic)
	}
}

func (m *mirrorSites) copyTopic(t *testing.T, topic string) (target string, remove func()) {
	return topic, m.copyFrom(t, m.source.Listener, topic)
}

func (m *mirrorSites) copyFrom(t *testing.T, source, topic string) (remove func()) {
	mirror := m.create(t, source, topic)
	return func() {
		m.command(t, "failover", mirror, "--yes")
		m.remove(t, mirror, topic)
	}
}

func awaitMirror(t *testing.T, check func(context.Context) error) {
	t.Helper()
	if err := cluster.Until(t.Context(), 2*time.Minute, check); err != nil {
		t.Fatal(err)
	}
}

// awaitRecords waits until topics of the destination have at least n committed records, and returns their number.
func (m *mirrorSites) awaitRecords(t *testing.T, n int64, topics ...string) int64 {
	t.Helper()
	for started := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		var records int64
		ends, err := m.admin.ListEndOffsets(t.Context(), topics...)
		ends.Each(func(end kadm.ListedOffset) { records += max(0, end.Offset) })
		if records >= n {
			return records
		}
		if time.Since(started) > 2*time.Minute {
			t.Fatalf("%v has %d of %d records after two minutes: %v", topics, records, n, err)
		}
	}
}

// copyCost is the throughput of one copy in bytes per second, and the CPU seconds per GB in each group of processes. Both count uncompressed values.
type copyCost struct{ rate, source, destination, worker float64 }

func (c copyCost) total() float64 { return c.source + c.destination + c.worker }

// compareThroughput copies the backlog in each round. The added CPU time is all CPU time that the source, the destination and the Connect worker use
// during the copy. Nothing is subtracted, because the processes do nothing else.
func (m *mirrorSites) compareThroughput(t *testing.T, both []copier) {
	const row = "Throughput, 1 KiB records"
	results := compare(t, row, both, warmup{30 * time.Second, 4 * time.Minute}, func(c copier) (copyCost, float64) {
		cost := m.copyBacklog(t, c)
		return cost, cost.total()
	})
	for _, c := range both {
		s, rounds := c.implementation(), results[c.implementation()]
		noteRate(t, s, row, mirrorRecordBytes, column(rounds, func(c copyCost) float64 { return c.rate }))
		noteCPU(t, s, "Added CPU time, all processes", column(rounds, copyCost.total))
		noteCPU(t, s, "Added CPU time, source broker", column(rounds, func(c copyCost) float64 { return c.source }))
		noteCPU(t, s, "Added CPU time, destination nodes", column(rounds, func(c copyCost) float64 { return c.destination }))
		if s == mirrorMaker {
			noteCPU(t, s, "Added CPU time, Connect worker", column(rounds, func(c copyCost) float64 { return c.worker }))
		}
	}
}

// prepareRound keeps the writes and the deleted files of the previous round from affecting a copy of the backlog.
func (m *mirrorSites) prepareRound(t *testing.T) {
	syncDisks()
	touchFreeMemory(t, int(2*m.backlog*mirrorRecordBytes)) // three compressed replicas, and buffers
}

// copyBacklog measures a mirror from the moment that it is resumed, including the creation of its topic. It measures MirrorMaker 2 only from its first
// committed records, because the start of a connector takes seconds.
func (m *mirrorSites) copyBacklog(t *testing.T, c copier) copyCost {
	m.prepareRound(t)
	target, remove := c.copyTopic(t, backlogTopic)
	defer remove()
	before, start, skipped := m.resumedCPU, m.resumed, int64(0)
	if c.implementation() == mirrorMaker {
		skipped = m.awaitRecords(t, 1, target)
		before, start = m.used(t, c), time.Now()
	}
	m.awaitRecords(t, m.backlog, target)
	took, after, gb := time.Since(start), m.used(t, c), float64((m.backlog-skipped)*mirrorRecordBytes)/1e9
	return copyCost{
		rate: 1e9 * gb / took.Seconds(), source: (after.source - before.source) / gb, destination: (after.destination - before.destination) / gb,
		worker: (after.worker - before.worker) / gb,
	}
}

// used returns the CPU seconds that the processes of a copier have used.
func (m *mirrorSites) used(t *testing.T, c copier) copyCost {
	cost := copyCost{source: cpuSeconds(t, m.source), destination: m.destination.cpuSeconds(t)}
	if w, ok := c.(*connectWorker); ok {
		cost.worker = cpuSeconds(t, w)
	}
	return cost
}

// compareLag measures the time from a producer's send call at the source until a consumer of the destination receives the record.
func (m *mirrorSites) compareLag(t *testing.T, both []copier) {
	const row = "Lag at 10,000 records/s"
	rounds := map[side]func() []time.Duration{}
	for _, c := range both {
		topic := name()
		createOn(t, m.source.Listener, topic, mirrorPartitions, 1)
		target, remove := c.copyTopic(t, topic)
		defer remove()
		producer := m.producer(t, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(5*time.Millisecond))
		consumer := m.destination.client(t, kgo.ConsumeTopics(target), kgo.MetadataMaxAge(time.Second), kgo.FetchMaxWait(500*time.Millisecond))
		defer consumer.Close()
		rounds[c.implementation()] = func() []time.Duration { return m.lagRoundOf(t, producer, consumer) }
	}
	results := compare(t, row, both, nextWarmup, func(c copier) ([]time.Duration, float64) {
		syncDisks()
		lags := rounds[c.implementation()]()
		return lags, latencyCost(lags)
	})
	for _, c := range both {
		noteLatency(t, c.implementation(), row, slices.Concat(results[c.implementation()]...))
	}
}

// lagRoundOf counts from the time at which each record was due, so that a stalled producer cannot hide lag.
func (m *mirrorSites) lagRoundOf(t *testing.T, producer, consumer *kgo.Client) (lags []time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	total, start := int(m.lagRound.Seconds()*mirrorRate), time.Now()
	var producing sync.WaitGroup
	defer producing.Wait()
	defer cancel()
	producing.Go(func() {
		for i := 0; i < total && ctx.Err() == nil; i++ {
			due := time.Duration(i) * time.Second / mirrorRate
			time.Sleep(due - time.Since(start))
			key := binary.BigEndian.AppendUint64(nil, uint64(due))
			producer.Produce(ctx, &kgo.Record{Partition: int32(i % mirrorPartitions), Key: key, Value: m.values[i%len(m.values)]}, nil)
		}
	})
	for len(lags) < total {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records have arrived: %v", len(lags), total, fetches.Errors())
		}
		now := time.Since(start)
		for r := range fetches.RecordsAll() {
			lags = append(lags, now-time.Duration(binary.BigEndian.Uint64(r.Key)))
		}
	}
	return lags
}

// measurePromotion times the whole promote command. Every partition has a record, so every partition gets a producer reset.
func (m *mirrorSites) measurePromotion(t *testing.T) {
	const partitions = 100
	var topics []string
	var records []*kgo.Record
	for range m.promotedTopics {
		topic := name()
		createOn(t, m.source.Listener, topic, partitions, 1)
		topics = append(topics, topic)
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: m.values[0]})
		}
	}
	if err := m.producer(t).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var times []time.Duration
	for range m.rounds {
		mirror := m.create(t, m.source.Listener, topics...)
		m.awaitRecords(t, int64(len(records)), topics...)
		awaitIdleNodes(t, m.processes())
		start := time.Now()
		m.command(t, "promote", mirror, "--yes")
		times = append(times, time.Since(start))
		m.remove(t, mirror, topics...)
	}
	noteSpread(t, kvorum, fmt.Sprintf("Promotion of %d caught-up partitions", len(records)), times)
}
