package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
)

// testCluster is a cluster of one implementation, normally three controllers and three brokers in separate processes.
type testCluster struct {
	side    side
	quorum  *cluster.Quorum
	brokers []cluster.Server
	ids     []int32  // broker IDs
	clients []string // addresses of the brokers' client listeners
}

func (c *testCluster) implementation() side { return c.side }

// startCluster starts a six-node cluster and creates a topic with replication factor 3 on it. It also returns the startup time.
func startCluster(t *testing.T, s side, topic string, partitions int32) (*testCluster, time.Duration) {
	t.Helper()
	c := formatSix(t, s)
	awaitIdleMachine(t)
	startup := c.start(t)
	createOn(t, c.clients[0], topic, partitions, 3)
	c.awaitISR(t, topic)
	return c, startup
}

func formatSix(t *testing.T, s side) *testCluster {
	if s == kvorum {
		return formatSixOf(t, cluster.Binary(t))
	}
	c := &testCluster{side: s, quorum: s.format(t, cluster.Options{Size: 3})}
	kit := requireApache(t)
	for _, n := range c.quorum.FormatBrokers(t.Context(), t, kit.StartDriver(t), nodeProperties, kit, kit, kit) {
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Listener)
	}
	return c
}

// formatSixOf formats a six-node cluster that runs the given kvorum binary.
func formatSixOf(t *testing.T, binary string) *testCluster {
	c := &testCluster{side: kvorum, quorum: kvorum.format(t, cluster.Options{Size: 3, Binary: binary})}
	for _, n := range c.quorum.FormatKvorumBrokers(t.Context(), t, 3, propertiesOf(t, binary)) {
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Client)
	}
	return c
}

// start starts all nodes concurrently and returns the time until the first record is acknowledged with replication factor 3.
func (c *testCluster) start(t *testing.T) time.Duration {
	t.Helper()
	started := time.Now()
	for _, n := range c.quorum.Controllers {
		n.Start(t)
	}
	for _, n := range c.brokers {
		n.Start(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := firstRecord(ctx, c.clients); err != nil {
		t.Fatal(err)
	}
	return time.Since(started)
}

// processes returns the brokers followed by the controllers.
func (c *testCluster) processes() (all []running) {
	for _, n := range c.brokers {
		all = append(all, n)
	}
	return append(all, controllers{c.side, c.quorum}.processes()...)
}

func (c *testCluster) cpuSeconds(t *testing.T) float64 { return cpuSeconds(t, c.processes()...) }

// client returns a client with short retry and metadata refresh intervals, so that the client adds little to a failover time.
func (c *testCluster) client(t *testing.T, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	return cluster.NewClient(t, append([]kgo.Opt{kgo.SeedBrokers(c.clients...), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond })}, more...)...)
}

// awaitISR waits until every replica of the topic is in sync.
func (c *testCluster) awaitISR(t *testing.T, topic string) kadm.TopicDetail {
	t.Helper()
	admin := kadm.NewClient(c.client(t))
	for started := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		topics, err := admin.ListTopics(t.Context(), topic)
		d := topics[topic]
		complete := err == nil && len(d.Partitions) > 0
		for _, p := range d.Partitions {
			complete = complete && p.Leader >= 0 && len(p.ISR) == 3
		}
		if complete {
			return d
		}
		if time.Since(started) > 2*time.Minute {
			t.Fatalf("timed out waiting for a full ISR on topic %s: %v, %v", topic, d.Partitions, err)
		}
	}
}

// TestReplication measures three controllers and three brokers with replication factor 3 and acks=all. All workloads share the clusters, so that each
// also warms up the JVMs for the next. Throughput comes late, because its few large requests would take very long to warm up the request path.
func TestReplication(t *testing.T) {
	var both []*testCluster
	for _, s := range comparedSides() {
		c, startup := startCluster(t, s, "steady", 6)
		both = append(both, c)
		noteDuration(t, c.side, "Cold start: process start to the first acknowledged record", startup)
		noteRSS(t, c.side, "RSS of all six nodes after startup", c.processes()...)
		if full {
			noteLatency(t, c.side, "Cold start: produce latency in the first 10 s at 1,000 records/s", steady(t, c.clients[0], "steady", 1000, 10*time.Second))
		}
	}
	compareSmallBatches(t, both)
	t.Run("transactions", func(t *testing.T) { measureTransactions(t, both) })
	compareLatency(t, both, clusterWarmup, 1000, "Produce latency at 1,000 records/s")
	compareIdleCPU(t, both)
	compareThroughput(t, both)
	for _, c := range both {
		noteRSS(t, c.side, "RSS of all six nodes after the throughput rounds", c.processes()...)
	}
	compareWithIdlePartitions(t, both)
	compareCreation(t, both, nodeWarmup, 3, func(c *testCluster) []string { return c.clients }, 32, 1)
}

// compareWithIdlePartitions measures produce latency while the brokers also host many partitions without traffic.
func compareWithIdlePartitions(t *testing.T, both []*testCluster) {
	t.Helper()
	for _, c := range both {
		createOn(t, c.clients[0], "idle", int32(sizes.idlePartitions), 3)
		writeEach(t, c.clients[0], "idle", sizes.idlePartitions)
		c.awaitISR(t, "idle")
	}
	syncDisks()
	compareLatency(t, both, nextWarmup, 1000, fmt.Sprintf("Produce latency at 1,000 records/s with %d idle partitions", sizes.idlePartitions))
	for _, c := range both {
		removeOn(t, c.clients[0], "idle")
	}
	time.Sleep(sizes.removal) // deleting the logs delays every fsync on the same disk
	syncDisks()
}

// compareIdleCPU records the CPU usage of each role without client load. It samples both clusters during the same interval.
func compareIdleCPU(t *testing.T, both []*testCluster) {
	t.Helper()
	var nodes []running
	for _, c := range both {
		nodes = append(nodes, c.processes()...)
	}
	all := idleCores(t, nodes...)
	for i, c := range both {
		cores := all[6*i : 6*i+6]
		brokers, controllers, active := cores[:len(c.brokers)], cores[len(c.brokers):], c.quorum.Active(t.Context(), t)
		noteIdle(t, c.side, "Idle CPU usage of a broker", brokers...)
		noteIdle(t, c.side, "Idle CPU usage of the active controller", controllers[active])
		noteIdle(t, c.side, "Idle CPU usage of a standby controller", slices.Delete(controllers, active, active+1)...)
	}
}

// compareLatency measures the produce latency at the given number of records per second.
func compareLatency(t *testing.T, both []*testCluster, w warmup, rate int, name string) {
	t.Helper()
	rounds := compare(t, name, both, w, func(c *testCluster) ([]time.Duration, float64) {
		latencies := steady(t, c.clients[0], "steady", rate, sizes.steady)
		return latencies, latencyCost(latencies)
	})
	for _, c := range both {
		noteLatency(t, c.side, name, slices.Concat(rounds[c.side]...))
	}
}

// compareSmallBatches measures a producer that pipelines small batches to one partition. franz-go keeps five requests in flight.
func compareSmallBatches(t *testing.T, both []*testCluster) {
	t.Helper()
	const row = "Produce throughput, 100 B records in 2 KiB batches, one partition"
	for _, c := range both {
		createOn(t, c.clients[0], "pipelined", 1, 3)
		c.awaitISR(t, "pipelined")
	}
	total := sizes.replicatedBytes / 64
	rates := compare(t, row, both, clusterWarmup, func(c *testCluster) (float64, float64) {
		start := time.Now()
		produceBytes(t, c.clients[0], "pipelined", 100, total, kgo.ProducerBatchMaxBytes(2<<10))
		seconds := time.Since(start).Seconds()
		return float64(total/100) / seconds, seconds
	})
	for _, c := range both {
		notePerSecond(t, c.side, row, rates[c.side])
	}
}

// compareThroughput measures the produce throughput and its cost in CPU time. Each round writes to a new topic.
func compareThroughput(t *testing.T, both []*testCluster) {
	t.Helper()
	const row = "Produce throughput, 1 KiB records"
	var memory pageCache
	total := sizes.replicatedBytes
	rounds := compare(t, row, both, clusterWarmup, func(c *testCluster) (sample, float64) {
		topic := name()
		createOn(t, c.clients[0], topic, 6, 3)
		writeEach(t, c.clients[0], topic, 6) // keeps the creation of the logs and the followers' first backoff out of the measurement
		defer removeAndWait(t, c.clients[0], topic)
		memory.fill(t)
		syncDisks()
		before, start := c.cpuSeconds(t), time.Now()
		produceBytes(t, c.clients[0], topic, 1024, total)
		seconds := time.Since(start).Seconds()
		return sample{float64(total) / seconds, (c.cpuSeconds(t) - before) / (float64(total) / 1e9)}, seconds
	})
	for _, c := range both {
		noteRate(t, c.side, row, 1024, column(rounds[c.side], sample.getRate))
		noteCPU(t, c.side, "CPU time of all six nodes, produce 1 KiB records", column(rounds[c.side], sample.getCPU))
	}
}

// index returns the position of a broker in c.brokers.
func (c *testCluster) index(id int32) int { return slices.Index(c.ids, id) }
