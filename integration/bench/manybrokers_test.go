//go:build processes

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
)

// clusterSize is the size of a cluster with many brokers. Its topics have replication factor 3.
type clusterSize struct{ brokers, racks, topics, partitionsPerTopic int }

func (s clusterSize) partitions() int { return s.topics * s.partitionsPerTopic }

// sizeOf returns the size for this run. KVORUM_BENCH_BROKERS and KVORUM_BENCH_TOPICS override the size of a full run. The smoke tests mostly wait, so
// they run in parallel.
func sizeOf(t *testing.T, fullSize clusterSize) clusterSize {
	if !full {
		t.Parallel()
		return clusterSize{brokers: 5, racks: fullSize.racks, topics: 1, partitionsPerTopic: 60}
	}
	fullSize.brokers, fullSize.topics = cluster.EnvInt(t, "KVORUM_BENCH_BROKERS", fullSize.brokers), cluster.EnvInt(t, "KVORUM_BENCH_TOPICS", fullSize.topics)
	return fullSize
}

// largeCluster is three controllers and many brokers in separate processes. Broker i is in rack i modulo the number of racks.
type largeCluster struct {
	*testCluster
	size clusterSize
}

// startLarge starts a cluster without topics, with additional properties for every node. It also returns the time until every broker is unfenced.
func startLarge(t *testing.T, size clusterSize, properties map[string]string) (largeCluster, time.Duration) {
	t.Helper()
	c := largeCluster{&testCluster{side: kvorum, quorum: kvorum.format(t, cluster.Options{Size: 3, Properties: properties, Dir: memoryDir(t)})}, size}
	for i, n := range c.quorum.FormatKvorumBrokers(t.Context(), t, size.brokers, properties) {
		n.AddProperties(t, map[string]string{"broker.rack": fmt.Sprint("rack-", i%size.racks)})
		// In production, busy brokers do not take CPU time from the controllers. The first broker needs a larger share to respond to the benchmark's polls.
		if i > 0 {
			n.Wrap = []string{"nice", "-n", "19"}
		}
		c.brokers, c.ids, c.clients = append(c.brokers, n), append(c.ids, n.ID), append(c.clients, n.Client)
	}
	t.Cleanup(func() { // hundreds of controlled shutdowns would take longer than the benchmark
		for _, n := range c.processes() {
			n.Process().Signal(syscall.SIGKILL)
		}
		for _, n := range c.processes() {
			n.Process().Kill()
		}
	})
	started := time.Now()
	c.quorum.Start(t.Context(), t)
	for _, n := range c.brokers {
		n.Start(t)
	}
	c.awaitHealthy(t)
	return c, time.Since(started)
}

// memoryDir returns a temporary directory in memory, or "" if the system has none. Controllers that share a disk with 100 brokers stall in fsync and hold
// elections.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "kvorum-controllers-")
	if err != nil {
		return ""
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// create creates one of the topics through the first address that responds, and returns its name.
func (s clusterSize) create(t *testing.T, addresses []string) string {
	t.Helper()
	admin, topic := client{addresses: addresses}, name()
	defer admin.close()
	err := admin.do(t.Context(), func(conn *broker.Conn) error { return create(conn, topic, int32(s.partitionsPerTopic), requestTimeout) })
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // the response to an earlier attempt can be lost in an election
		t.Fatalf("create a topic with %d partitions: %v", s.partitionsPerTopic, err)
	}
	return topic
}

// awaitMetadata polls a broker until its metadata passes a check. The metadata covers all topics if topics is nil.
func awaitMetadata(t *testing.T, address string, topics []kmsg.MetadataRequestTopic, check func(*kmsg.MetadataResponse) error) {
	t.Helper()
	err := cluster.Until(t.Context(), 10*time.Minute, func(ctx context.Context) error {
		conn, err := broker.Dial(ctx, address, "bench")
		if err != nil {
			return err
		}
		defer conn.Close()
		req, resp, started := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataResponse(), time.Now()
		req.Version, req.Topics = 12, topics
		if err := conn.Call(req, resp, requestTimeout); err != nil {
			return err
		}
		if err = check(resp); err != nil {
			time.Sleep(min(4*time.Since(started), 2*time.Second)) // a large response must not keep the machine busy
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// awaitPartitions waits until the first broker lists the given number of brokers, and every partition meets a condition.
func (c largeCluster) awaitPartitions(t *testing.T, brokers int, ok func(*kmsg.MetadataResponseTopicPartition) bool) {
	t.Helper()
	awaitBrokers(t, c.clients[0], brokers)
	awaitMetadata(t, c.clients[0], nil, func(resp *kmsg.MetadataResponse) error {
		for _, topic := range resp.Topics {
			for i := range topic.Partitions {
				if p := &topic.Partitions[i]; !ok(p) {
					return fmt.Errorf("partition %s-%d has leader %d and ISR %v", *topic.Topic, p.Partition, p.Leader, p.ISR)
				}
			}
		}
		return nil
	})
}

// awaitBrokers waits until a broker lists the given number of unfenced brokers.
func awaitBrokers(t *testing.T, address string, n int) {
	t.Helper()
	awaitMetadata(t, address, []kmsg.MetadataRequestTopic{}, func(resp *kmsg.MetadataResponse) error {
		if len(resp.Brokers) != n {
			return fmt.Errorf("the metadata lists %d brokers, want %d", len(resp.Brokers), n)
		}
		return nil
	})
}

// awaitHealthy waits until every broker is unfenced and every ISR is complete.
func (c largeCluster) awaitHealthy(t *testing.T) {
	t.Helper()
	c.awaitPartitions(t, len(c.brokers), func(p *kmsg.MetadataResponseTopicPartition) bool { return p.Leader >= 0 && len(p.ISR) == 3 })
}

// noteIdleTotal records the CPU usage of all nodes together without client load.
func noteIdleTotal(t *testing.T, row string, nodes []running, interval time.Duration) {
	t.Helper()
	if !full {
		interval = 50 * time.Millisecond
	} else {
		time.Sleep(sizes.idle)
	}
	before, started := cpuSeconds(t, nodes...), time.Now()
	time.Sleep(interval)
	cores := (cpuSeconds(t, nodes...) - before) / time.Since(started).Seconds()
	note(t, kvorum, row, cores, fmt.Sprintf("%.1f %% of a core", 100*cores))
}

// noteSerialCreation creates topics with one partition, one at a time, and records the rate and the CPU time of the nodes per topic.
func noteSerialCreation(t *testing.T, addresses []string, nodes []running) {
	t.Helper()
	round := sizes.one
	if !full {
		round = 50 * time.Millisecond
	}
	var rates []float64
	before, topics := cpuSeconds(t, nodes...), 0
	for range sizes.measuredRounds {
		r := createTopics(t, addresses, 3, 1, round, 1<<30)
		rates, topics = append(rates, r.rate()), topics+len(r.topics)
	}
	notePerSecond(t, kvorum, "Topic creation, 1 in flight", rates)
	perTopic := (cpuSeconds(t, nodes...) - before) / float64(topics)
	noteDuration(t, kvorum, "Topic creation, CPU time of the nodes per topic", time.Duration(perTopic*float64(time.Second)))
}

// timeouts returns the configs that let more than 60 brokers share two cores. Such a broker can wait for CPU time for longer than the default session timeout,
// and the leaders that find it unreachable keep it out of their ISRs. A killed broker is still detected immediately.
func (s clusterSize) timeouts() map[string]string {
	if s.brokers <= 60 {
		return nil
	}
	return map[string]string{
		"kvorum.broker.hang.timeout.ms": "60000", "kvorum.broker.unreachable.timeout.ms": "60000", "broker.session.timeout.ms": "60000",
		"controller.quorum.request.timeout.ms": "30000",
	}
}

// TestManyBrokersOperations measures maintenance and failures in a large cluster. The first broker is never stopped, and provides the metadata.
func TestManyBrokersOperations(t *testing.T) {
	size := sizeOf(t, clusterSize{brokers: 100, racks: 5, topics: 4, partitionsPerTopic: 25_000})
	c, startup := startLarge(t, size, size.timeouts())
	noteDuration(t, kvorum, fmt.Sprintf("Start of 3 controllers and %d brokers without topics", c.size.brokers), startup)
	started := time.Now()
	for range c.size.topics {
		c.size.create(t, c.quorum.Addresses)
		c.awaitQuiet(t)
	}
	c.awaitHealthy(t)
	noteDuration(t, kvorum, fmt.Sprintf("Creation of %d partitions, until the nodes are idle", c.size.partitions()), time.Since(started))
	noteIdleTotal(t, "Idle CPU usage of all nodes", c.processes(), 15*time.Second)
	noteRSS(t, kvorum, "RSS of all nodes", c.processes()...)
	noteDuration(t, kvorum, "Active controller killed, until a topic is created", kill(t, c.quorum))
	c.restartSample(t)
	c.loseRack(t)
}

// awaitQuiet waits until the nodes have finished the background work that follows a large change, and leave part of the machine idle. Unrelated load
// on the machine ends the wait too early.
func (c largeCluster) awaitQuiet(t *testing.T) {
	t.Helper()
	nodes := slices.DeleteFunc(c.processes(), func(n running) bool { return !n.Process().Running() })
	for started := time.Now(); full && time.Since(started) < time.Minute; {
		before := cpuSeconds(t, nodes...)
		if time.Sleep(time.Second); cpuSeconds(t, nodes...)-before < 1.3 {
			return
		}
	}
}

// restartSample performs the first steps of a rolling restart, which are like all later ones.
func (c largeCluster) restartSample(t *testing.T) {
	t.Helper()
	var stops, starts []time.Duration
	for _, n := range c.brokers[1 : 1+min(3, sizes.measuredRounds)] {
		started := time.Now()
		n.Stop(t)
		stopped := time.Now()
		n.Start(t)
		n.WaitReady(t.Context(), t)
		c.awaitHealthy(t)
		stops, starts = append(stops, stopped.Sub(started)), append(starts, time.Since(stopped))
	}
	noteSpread(t, kvorum, "Rolling restart: controlled shutdown of one broker", stops)
	noteSpread(t, kvorum, "Rolling restart: start of that broker, until every ISR is complete", starts)
}

// loseRack kills the brokers of the last rack, and starts them again.
func (c largeCluster) loseRack(t *testing.T) {
	t.Helper()
	var lost []int32
	started := time.Now()
	for i := c.size.racks - 1; i < len(c.brokers); i += c.size.racks {
		c.brokers[i].Process().Signal(syscall.SIGKILL) // waiting for each exit would turn one failure into many
		lost = append(lost, c.ids[i])
	}
	c.awaitPartitions(t, len(c.brokers)-len(lost), func(p *kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader >= 0 && !slices.Contains(lost, p.Leader)
	})
	noteDuration(t, kvorum, fmt.Sprintf("A rack of %d brokers killed, until every partition has a leader", len(lost)), time.Since(started))
	for _, id := range lost {
		c.brokers[c.index(id)].Kill()
	}
	c.awaitQuiet(t)
	started = time.Now()
	for _, id := range lost {
		c.brokers[c.index(id)].Start(t)
	}
	c.awaitHealthy(t)
	noteDuration(t, kvorum, "Start of that rack, until every ISR is complete", time.Since(started))
}
