//go:build processes

package bench

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/testkit/testtier"
)

// quick reports whether the data path benchmarks run a few rounds of full size without a warm-up and without Apache Kafka, to measure a change quickly.
var quick = os.Getenv("KVORUM_BENCH_QUICK") != ""

const dataRecordSize = 1024

// roundRobin spreads consecutive records over all partitions, as keys do. A sticky partitioner would keep only one partition active at a time.
var roundRobin = kgo.RecordPartitioner(kgo.RoundRobinPartitioner())

// flushConfig is the flush.messages config of a topic.
type flushConfig string

const (
	// flushDefault sets no config, so kvorum flushes and Apache Kafka does not.
	flushDefault flushConfig = ""
	flushAlways  flushConfig = "1"
	flushNever   flushConfig = "9223372036854775807"
)

// dataWorkload is a produce workload with replication factor 3. It measures latency if rate is set, and throughput otherwise.
type dataWorkload struct {
	test, row  string
	partitions int32
	flush      flushConfig
	rate       int   // records per second
	batchBytes int32 // the producer's maximum batch size in a throughput round
	divisor    int   // a throughput round writes sizes.dataBytes divided by this
}

// dataWorkloads starts with small requests, because the few large requests of a throughput round would take very long to warm up the JVMs.
var dataWorkloads = []dataWorkload{
	{test: "flush-latency-100", row: "`flush.messages=1`, 100 partitions, 5,000 records/s", partitions: 100, flush: flushAlways, rate: 5000},
	{test: "flush-latency-6", row: "`flush.messages=1`, 6 partitions, 1,000 records/s", partitions: 6, flush: flushAlways, rate: 1000},
	{test: "throughput-6", row: "no flush, 6 partitions", partitions: 6, flush: flushNever, batchBytes: 1_000_000, divisor: 1},
	{test: "throughput-100", row: "no flush, 100 partitions", partitions: 100, flush: flushNever, batchBytes: 1_000_000, divisor: 1},
	{test: "flush-throughput-6", row: "`flush.messages=1`, 6 partitions", partitions: 6, flush: flushAlways, batchBytes: 1_000_000, divisor: 2},
}

// smallBatchWorkloads have the costs per partition that large batches hide.
var smallBatchWorkloads = []dataWorkload{
	{test: "latency-100", row: "no flush, 100 partitions, 5,000 records/s", partitions: 100, flush: flushNever, rate: 5000},
	{test: "small-100", row: "no flush, 100 partitions, 16 KiB batches", partitions: 100, flush: flushNever, batchBytes: 16 << 10, divisor: 2},
	{test: "small-1000", row: "no flush, 1,000 partitions, 2 KiB batches", partitions: 1000, flush: flushNever, batchBytes: 2 << 10, divisor: 4},
}

// dataSide is a subject that can host the topic of a workload.
type dataSide interface {
	subject
	openTopic(*testing.T, dataWorkload) dataTopic
}

// dataTopic is a topic with replication factor 3.
type dataTopic struct {
	name, bootstrap string
	brokers         []running
	security        []kgo.Opt
	remove          func()
}

// options returns the client options of a producer.
func (d dataTopic) options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat(d.security, []kgo.Opt{roundRobin}, more)
}

func (c *testCluster) openTopic(t *testing.T, w dataWorkload) dataTopic {
	t.Helper()
	topic := name()
	createWith(t, c.clients[0], topic, w.partitions, 3, w.configs())
	return dataTopic{name: topic, bootstrap: c.clients[0], brokers: c.processes()[:len(c.brokers)], remove: func() { removeAndWait(t, c.clients[0], topic) }}
}

func (w dataWorkload) configs() map[string]*string {
	if w.flush != flushDefault {
		return map[string]*string{"flush.messages": new(string(w.flush))}
	}
	return nil
}

// open returns a new topic with one record in each partition, which keeps the creation of the logs and the followers' first backoff out of the rounds.
func (w dataWorkload) open(t *testing.T, s dataSide) dataTopic {
	t.Helper()
	topic := s.openTopic(t, w)
	writeEach(t, topic.bootstrap, topic.name, int(w.partitions), topic.security...)
	return topic
}

// TestDataPath compares the produce and replication paths of six-node clusters with each other and with the floor.
func TestDataPath(t *testing.T) {
	measureDataPath(t, dataWorkloads, append(column(comparedSides(), func(s side) dataSide { return startBare(t, s) }), floorSide{})...)
}

// TestDataPathSmallBatches compares kvorum with the floor when many partitions receive small batches.
func TestDataPathSmallBatches(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_QUICK")
	measureDataPath(t, smallBatchWorkloads, startBare(t, kvorum), floorSide{})
}

// TestDataPathSecured compares the README's cluster with the floor, which also uses TLS.
func TestDataPathSecured(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH", "KVORUM_BENCH_QUICK")
	measureDataPath(t, slices.Concat(dataWorkloads[:1], throughputWorkloads), formatSecured(t, kvorum).started(t), floorSide{generateKeys(t)})
}

// startBare starts a six-node cluster without a topic for the workloads.
func startBare(t *testing.T, s side) *testCluster {
	c := formatSix(t, s)
	c.start(t)
	return c
}

// measureDataPath runs the workloads on the given sides.
func measureDataPath(t *testing.T, workloads []dataWorkload, sides ...dataSide) {
	// Small and large requests have different hot paths, so the first workload of each kind gets the full warm-up.
	latency, throughput := clusterWarmup, clusterWarmup
	for _, w := range workloads {
		t.Run(w.test, func(t *testing.T) {
			if w.rate > 0 {
				w.compareLatency(t, sides, latency)
				latency = nextWarmup
			} else {
				w.compareThroughput(t, sides, throughput)
				throughput = nextWarmup
			}
		})
	}
}

func (w dataWorkload) compareLatency(t *testing.T, sides []dataSide, warm warmup) {
	topics := map[side]dataTopic{}
	for _, s := range sides {
		topics[s.implementation()] = w.open(t, s)
		defer topics[s.implementation()].remove()
	}
	type result struct {
		latencies []time.Duration
		cores     float64
	}
	rounds := compare(t, w.row, sides, warm, func(s dataSide) (result, float64) {
		topic := topics[s.implementation()]
		syncDisks()
		before, start := cpuSeconds(t, topic.brokers...), time.Now()
		latencies := steady(t, topic.bootstrap, topic.name, w.rate, sizes.dataRound, topic.options()...)
		return result{latencies, (cpuSeconds(t, topic.brokers...) - before) / time.Since(start).Seconds()}, latencyCost(latencies)
	})
	for _, s := range column(sides, dataSide.implementation) {
		noteLatency(t, s, "Produce latency, "+w.row, slices.Concat(column(rounds[s], func(r result) []time.Duration { return r.latencies })...))
		notePercent(t, s, "CPU usage of the nodes, "+w.row, " of a core", column(rounds[s], func(r result) float64 { return r.cores }))
	}
}

// throughputRound holds the bytes per second of a transfer, and its CPU seconds per GB.
type throughputRound struct{ rate, brokerCPU, clientCPU float64 }

// produceRound writes to a new topic, and then reads it if consume is set.
func (w dataWorkload) produceRound(t *testing.T, s dataSide, consume bool) (produced, consumed throughputRound) {
	total, topic := sizes.dataBytes/w.divisor, w.open(t, s)
	defer topic.remove()
	measure := func(transfer func()) throughputRound {
		brokers, client, start := cpuSeconds(t, topic.brokers...), readStat("/proc/self/stat").cpu, time.Now()
		transfer()
		seconds, gigabytes := time.Since(start).Seconds(), float64(total)/1e9
		brokers, client = cpuSeconds(t, topic.brokers...)-brokers, readStat("/proc/self/stat").cpu-client
		return throughputRound{float64(total) / seconds, brokers / gigabytes, client / gigabytes}
	}
	syncDisks()
	touchFreeMemory(t, 5*total) // three replicas, and the buffers of the client and the brokers
	produced = measure(func() {
		produceBytes(t, topic.bootstrap, topic.name, dataRecordSize, total, topic.options(kgo.ProducerBatchMaxBytes(w.batchBytes))...)
	})
	if consume {
		syncDisks()
		consumed = measure(func() { consumeBytes(t, topic.bootstrap, topic.name, total/dataRecordSize, topic.security...) })
	}
	return produced, consumed
}

// compareThroughput also measures a consumer, unless the floor takes part, which serves no fetch requests. The client's share of the CPU time explains
// the distance from the floor.
func (w dataWorkload) compareThroughput(t *testing.T, sides []dataSide, warm warmup) {
	type round struct{ produced, consumed throughputRound }
	implementations := column(sides, dataSide.implementation)
	withFloor := slices.Contains(implementations, floorProgram)
	rounds := compare(t, w.row, sides, warm, func(s dataSide) (r round, cost float64) {
		r.produced, r.consumed = w.produceRound(t, s, !withFloor)
		return r, 1e9 / r.produced.rate
	})
	for _, s := range implementations {
		produced := column(rounds[s], func(r round) throughputRound { return r.produced })
		w.noteTransfers(t, s, "Produce", produced)
		if withFloor {
			notePercent(t, s, "The client's share of the CPU time, "+w.row, "",
				column(produced, func(r throughputRound) float64 { return r.clientCPU / (r.clientCPU + r.brokerCPU) }))
		} else {
			w.noteTransfers(t, s, "Consume", column(rounds[s], func(r round) throughputRound { return r.consumed }))
		}
	}
}

func (w dataWorkload) noteTransfers(t *testing.T, s side, direction string, rounds []throughputRound) {
	t.Helper()
	noteRate(t, s, direction+" throughput, "+w.row, dataRecordSize, column(rounds, func(r throughputRound) float64 { return r.rate }))
	noteCPU(t, s, direction+" CPU time, "+w.row, column(rounds, func(r throughputRound) float64 { return r.brokerCPU }))
}
