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

// six is a cluster of three controllers and three brokers of one make, each a
// process of its own.
type six struct {
	side    side
	quorum  *cluster.Quorum
	brokers []cluster.Server
	ids     []int32       // of the brokers
	clients []string      // the brokers' listeners
	startup time.Duration // from process start to the first acknowledged record
}

func (c *six) implementation() side { return c.side }

// comparedSides returns both implementations. The smoke test runs kvorum only, because starting the JVMs takes up to a minute.
func comparedSides() []side {
	if full {
		return []side{kvorum, apache}
	}
	return []side{kvorum}
}

// startClusters starts a six-node cluster of each implementation and creates a topic with replication factor 3 on it.
func startClusters(t *testing.T, topic string, partitions int32) (both []*six) {
	t.Helper()
	for _, s := range comparedSides() {
		c := formatSix(t, s)
		c.startup = c.start(t)
		createOn(t, c.clients[0], topic, partitions, 3)
		c.awaitISR(t, topic)
		both = append(both, c)
	}
	return both
}

func formatSix(t *testing.T, s side) *six {
	if s == kvorum {
		return formatSixOf(t, cluster.Binary(t))
	}
	c := &six{side: s, quorum: s.format(t, cluster.Options{Size: 3})}
	kit := requireApache(t)
	for _, n := range c.quorum.FormatBrokers(t.Context(), t, kit.StartDriver(t), nodeProperties, kit, kit, kit) {
		n.JVM = serverJVM
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Listener)
	}
	return c
}

// formatSixOf formats six nodes of a kvorum program.
func formatSixOf(t *testing.T, binary string) *six {
	c := &six{side: kvorum, quorum: kvorum.format(t, cluster.Options{Size: 3, Binary: binary})}
	for _, n := range c.quorum.FormatKvorumBrokers(t.Context(), t, 3, propertiesOf(t, binary)) {
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Client)
	}
	return c
}

// start starts all six at once and returns how long it took from there to the
// first acknowledged record of a topic with three replicas.
func (c *six) start(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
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
	return time.Since(began)
}

// processes are all six nodes.
func (c *six) processes() (all []running) {
	for _, n := range c.brokers {
		all = append(all, n)
	}
	for _, n := range c.quorum.Controllers {
		all = append(all, n.(running))
	}
	return all
}

func (c *six) cpuSeconds(t *testing.T) (sum float64) {
	for _, n := range c.processes() {
		sum += cpuSeconds(t, n)
	}
	return sum
}

// client is a client that asks again soon where a broker does not answer.
func (c *six) client(t *testing.T, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.clients...), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond })}, more...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// awaitISR waits until every replica of the topic is in sync.
func (c *six) awaitISR(t *testing.T, topic string) kadm.TopicDetail {
	t.Helper()
	admin := kadm.NewClient(c.client(t))
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		topics, err := admin.ListTopics(t.Context(), topic)
		d := topics[topic]
		whole := err == nil && len(d.Partitions) > 0
		for _, p := range d.Partitions {
			whole = whole && p.Leader >= 0 && len(p.ISR) == 3
		}
		if whole {
			return d
		}
		if time.Since(began) > 2*time.Minute {
			t.Fatalf("after two minutes not all replicas of %s are in sync: %v, %v", topic, d.Partitions, err)
		}
	}
}

// TestReplication measures three controllers and three brokers with replication factor 3 and acks=all. The faults come last, because a restarted
// JVM is cold again.
func TestReplication(t *testing.T) {
	both := startClusters(t, "steady", 6)
	for _, c := range both {
		noteDuration(t, c.side, "Cold start: process start to the first acknowledged record", "", c.startup)
	}
	for _, c := range both {
		noteResident(t, c.side, "RSS of all six nodes after startup", "", c.processes()...)
		if full {
			noteLatency(t, c.side, "Cold start: produce latency in the first 10 s at 1,000 records/s", steady(t, c.clients[0], "steady", 1000, 10*time.Second))
		}
	}
	compareLatency(t, both, clusterWarmup, "Produce latency at 1,000 records/s")
	compareIdleCPU(t, both)
	compareThroughput(t, both)
	compareSmallBatches(t, both)
	for _, c := range both {
		noteResident(t, c.side, "RSS of all six nodes after the throughput rounds", "", c.processes()...)
	}
	compareWithIdlePartitions(t, both)
	for _, fault := range []func(*six, *testing.T, string){(*six).killControllers, (*six).hangBrokers, (*six).killBrokers} {
		for _, c := range both {
			fault(c, t, "steady")
		}
	}
	for _, c := range both {
		c.catchUp(t)
	}
}

// compareWithIdlePartitions measures produce latency while the brokers also host many partitions without traffic.
func compareWithIdlePartitions(t *testing.T, both []*six) {
	t.Helper()
	for _, c := range both {
		createOn(t, c.clients[0], "idle", int32(sizes.idlePartitions), 3)
		writeEach(t, c.clients[0], "idle", sizes.idlePartitions)
		c.awaitISR(t, "idle")
	}
	settleDisk()
	compareLatency(t, both, nodeWarmup, fmt.Sprintf("Produce latency at 1,000 records/s with %d idle partitions", sizes.idlePartitions))
	for _, c := range both {
		removeOn(t, c.clients[0], "idle")
	}
	time.Sleep(sizes.removal) // deleting the logs delays every fsync on the same disk
	settleDisk()
}

// compareIdleCPU records the CPU usage of each role without client load. It samples both clusters during the same interval.
func compareIdleCPU(t *testing.T, both []*six) {
	t.Helper()
	var nodes []running
	for _, c := range both {
		nodes = append(nodes, c.processes()...)
	}
	all := idleCores(t, nodes...)
	for i, c := range both {
		cores := all[6*i : 6*i+6]
		brokers, controllers, active := cores[:len(c.brokers)], cores[len(c.brokers):], c.quorum.Active(t.Context(), t)
		noteIdle(t, c.side, "a broker", brokers...)
		noteIdle(t, c.side, "the active controller", controllers[active])
		noteIdle(t, c.side, "a standby controller", slices.Delete(controllers, active, active+1)...)
	}
}

// compareLatency measures the produce latency at 1,000 records/s.
func compareLatency(t *testing.T, both []*six, w warmup, name string) {
	t.Helper()
	rounds := compare(t, name, both, w, func(c *six) ([]time.Duration, float64) {
		latencies := steady(t, c.clients[0], "steady", 1000, sizes.steady)
		return latencies, latencyCost(latencies)
	})
	for _, c := range both {
		noteLatency(t, c.side, name, slices.Concat(rounds[c.side]...))
	}
}

// noteLatency records the p50 and the p99 of latencies in a row each.
func noteLatency(t *testing.T, s side, name string, latencies []time.Duration) {
	t.Helper()
	noteDuration(t, s, name+", p50", "", quantile(latencies, 0.5))
	noteDuration(t, s, name+", p99", "", quantile(latencies, 0.99))
}

// notePerSecond records the median rate of the rounds, with the minimum and the maximum.
func notePerSecond(t *testing.T, s side, name string, rates []float64) {
	t.Helper()
	least, median, most := spread(rates)
	note(t, s, name, "", median, fmt.Sprintf("%.0f/s (%.0f-%.0f)", median, least, most))
}

// column returns one value from the result of each round.
func column[R, V any](rounds []R, value func(R) V) (values []V) {
	for _, r := range rounds {
		values = append(values, value(r))
	}
	return values
}

// sample is the rate of one round and the CPU time that the nodes used per unit of work.
type sample struct{ rate, cpu float64 }

func (s sample) getRate() float64 { return s.rate }
func (s sample) getCPU() float64  { return s.cpu }

// compareSmallBatches measures a producer that pipelines small batches to one partition. franz-go keeps five requests in flight.
func compareSmallBatches(t *testing.T, both []*six) {
	t.Helper()
	const row = "Produce throughput, 100 B records in 2 KiB batches, one partition"
	for _, c := range both {
		createOn(t, c.clients[0], "pipelined", 1, 3)
		c.awaitISR(t, "pipelined")
	}
	total := sizes.replicatedBytes / 64
	rates := compare(t, row, both, nextWarmup, func(c *six) (float64, float64) {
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
func compareThroughput(t *testing.T, both []*six) {
	t.Helper()
	const row = "Produce throughput, 1 KiB records"
	var memory pages
	total := sizes.replicatedBytes
	rounds := compare(t, row, both, nodeWarmup, func(c *six) (sample, float64) {
		topic := name()
		createOn(t, c.clients[0], topic, 6, 3)
		c.awaitISR(t, topic)
		defer removeOn(t, c.clients[0], topic)
		memory.use(t)
		settleDisk()
		before, start := c.cpuSeconds(t), time.Now()
		produceBytes(t, c.clients[0], topic, 1024, total)
		seconds := time.Since(start).Seconds()
		return sample{float64(total) / seconds, (c.cpuSeconds(t) - before) / (float64(total) / 1e9)}, seconds
	})
	for _, c := range both {
		noteRate(t, c.side, row, "", 1024, column(rounds[c.side], sample.getRate))
		noteCPU(t, c.side, "CPU time of all six nodes, produce 1 KiB records", "", column(rounds[c.side], sample.getCPU))
	}
}

// TestReplicationTopics measures the creation of topics with one partition and replication factor 3. It has its own clusters, because the
// thousands of topics that it leaves behind would affect the other measurements.
func TestReplicationTopics(t *testing.T) {
	both := startClusters(t, "steady", 6)
	compareCreation(t, both, clusterWarmup, 3, func(c *six) []string { return c.clients }, 1, 32)
}

// compareCreation measures topic creation with each of the given numbers of requests in flight. The first measurement warms up within w.
func compareCreation[S subject](t *testing.T, both []S, w warmup, replicas int16, addresses func(S) []string, inFlight ...int) {
	t.Helper()
	for _, n := range inFlight {
		row := fmt.Sprintf("Topic creation, %d in flight", n)
		rounds := compare(t, row, both, w, func(s S) (created, float64) {
			r := createTopics(t, addresses(s), replicas, n, sizes.one, 1<<30)
			return r, 1e3 / r.rate()
		})
		for _, s := range both {
			of := s.implementation()
			notePerSecond(t, of, row, column(rounds[of], created.rate))
			noteLatency(t, of, row, slices.Concat(column(rounds[of], func(r created) []time.Duration { return r.took })...))
		}
		w = nextWarmup
	}
}

// index is where a broker stands among the brokers.
func (c *six) index(id int32) int { return slices.Index(c.ids, id) }
