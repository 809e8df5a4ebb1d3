package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestReplicationFailover measures broker failover on six nodes. It has no warm-up, because every killed JVM restarts cold and Apache Kafka's
// failover time is determined by broker.session.timeout.ms.
func TestReplicationFailover(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	for _, s := range comparedSides() {
		t.Run(string(s), func(t *testing.T) {
			c, _ := startCluster(t, s, "steady", 6)
			c.hangBrokers(t, "steady")
			c.killBrokers(t, "steady")
			c.killControllers(t, "steady")
			c.catchUp(t)
		})
	}
}

// killBrokers repeatedly kills the leader of the topic's first partition. It measures the time until every partition that the broker led has
// acknowledged a record sent after the kill.
func (c *testCluster) killBrokers(t *testing.T, topic string) {
	t.Helper()
	var took []time.Duration
	for range sizes.brokerKills[c.side] {
		d := c.awaitISR(t, topic)
		victim := c.index(d.Partitions[0].Leader)
		awaitIdleMachine(t)
		took = append(took, c.killBroker(t, victim, topic, c.led(d, victim)))
		c.brokers[victim].Start(t)
		c.brokers[victim].WaitReady(t.Context(), t)
	}
	noteSpread(t, c.side, "Six nodes: broker killed", took)
}

// led returns the partitions of a topic that the broker at the given index leads.
func (c *testCluster) led(d kadm.TopicDetail, broker int) (led []int32) {
	for _, p := range d.Partitions {
		if c.index(p.Leader) == broker {
			led = append(led, p.Partition)
		}
	}
	return led
}

// killBroker kills a broker and returns the time until each of the partitions in led has acknowledged a record.
func (c *testCluster) killBroker(t *testing.T, victim int, topic string, led []int32) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	write := func(partition int32) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte("record")}).FirstErr()
	}
	for _, p := range led { // let the client find the leaders and connect before the kill
		if err := write(p); err != nil {
			t.Fatal(err)
		}
	}
	started := time.Now()
	c.brokers[victim].Kill()
	var writing sync.WaitGroup
	for _, p := range led {
		writing.Go(func() {
			for write(p) != nil && ctx.Err() == nil { // the client fails a record whose request was interrupted
			}
		})
	}
	writing.Wait()
	if ctx.Err() != nil {
		t.Fatalf("timed out producing to partitions %v of %s after their leader was killed", led, topic)
	}
	return time.Since(started)
}

// hangBrokers suspends leaders with SIGSTOP, so that the kernel still accepts connections for them. It measures the time until the partitions of each
// leader accept records from a client that polls the metadata. Each broker is suspended only once, because kvorum gives a broker that has recovered
// from a pause a longer timeout.
func (c *testCluster) hangBrokers(t *testing.T, topic string) {
	t.Helper()
	var took []time.Duration
	hung := map[int32]bool{}
	for range sizes.hangs {
		d := c.awaitISR(t, topic)
		for _, p := range d.Partitions {
			if victim := c.index(p.Leader); !hung[p.Leader] {
				hung[p.Leader] = true
				took = append(took, c.hangBroker(t, victim, topic, c.led(d, victim)))
				break
			}
		}
	}
	noteSpread(t, c.side, "Six nodes: broker hangs (SIGSTOP)", took)
}

func (c *testCluster) hangBroker(t *testing.T, victim int, topic string, led []int32) time.Duration {
	t.Helper()
	other := c.clients[(victim+1)%len(c.clients)]
	conn, err := broker.Dial(t.Context(), other, "bench")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	started := time.Now()
	c.brokers[victim].Pause()
	defer c.brokers[victim].Resume()
	for slices.ContainsFunc(leaders(t, conn, topic), func(id int32) bool { return id < 0 || c.index(id) == victim }) {
		if time.Since(started) > time.Minute {
			t.Fatalf("broker %d still leads partitions %v of %s a minute after it was suspended", c.ids[victim], led, topic)
		}
		time.Sleep(time.Millisecond)
	}
	// Disable idempotence, because the client could send InitProducerId to the suspended broker.
	client := c.client(t, kgo.SeedBrokers(other), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	for _, p := range led {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: p, Value: []byte("record")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return time.Since(started)
}

// leaders returns the leaders of a topic's partitions according to the metadata of one broker.
func leaders(t *testing.T, c *broker.Conn, topic string) (ids []int32) {
	t.Helper()
	for _, p := range metadata(t, c, topic).Partitions {
		ids = append(ids, p.Leader)
	}
	return ids
}

// ackRecorder produces 1,000 records per second and records the time of each acknowledgement.
type ackRecorder struct {
	mu    sync.Mutex
	acked []time.Time
	stop  context.CancelFunc
	done  sync.WaitGroup
}

func (c *testCluster) ackRecorder(t *testing.T, topic string) *ackRecorder {
	ctx, cancel := context.WithCancel(t.Context())
	p := &ackRecorder{stop: cancel}
	client := c.client(t, kgo.DefaultProduceTopic(topic))
	p.done.Go(func() {
		defer func() { _ = client.Flush(t.Context()) }()
		for tick := time.NewTicker(time.Millisecond); ctx.Err() == nil; <-tick.C {
			client.Produce(t.Context(), &kgo.Record{Value: []byte("record")}, func(_ *kgo.Record, err error) {
				if err != nil && t.Context().Err() == nil {
					t.Errorf("produce: %v", err)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				p.acked = append(p.acked, time.Now())
			})
		}
	})
	return p
}

// gap returns the longest interval without an acknowledgement between from and to.
func (p *ackRecorder) gap(from, to time.Time) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := from
	for _, at := range p.acked {
		if at.After(from) && at.Before(to) {
			longest, last = max(longest, at.Sub(last)), at
		}
	}
	return max(longest, to.Sub(last))
}

func (p *ackRecorder) close() {
	p.stop()
	p.done.Wait()
}

// killControllers kills the active controller under produce load. It records the longest gap between acknowledgements after the kill and in an
// equally long window before it.
func (c *testCluster) killControllers(t *testing.T, topic string) {
	t.Helper()
	const window = 3 * time.Second
	c.awaitISR(t, topic)
	p := c.ackRecorder(t, topic)
	defer p.close()
	var reference, after []time.Duration
	for range sizes.controllerKills[c.side] {
		awaitIdleNodes(t, c.processes())
		active := c.quorum.Controllers[c.quorum.Active(t.Context(), t)]
		before := time.Now()
		time.Sleep(window) // the reference window
		killed := time.Now()
		active.Kill()
		time.Sleep(window)
		reference, after = append(reference, p.gap(before, killed)), append(after, p.gap(killed, time.Now()))
		active.Start(t)
		active.WaitReady(t.Context(), t)
	}
	noteSpread(t, c.side, "Cold start: longest gap between acknowledgements on six nodes, no fault", reference)
	noteSpread(t, c.side, "Cold start: longest gap between acknowledgements on six nodes, active controller killed", after)
}

// createInTenTopics creates n partitions with replication factor 3, and returns the names of their topics.
func createInTenTopics(t *testing.T, c *testCluster, n int) (topics []string) {
	t.Helper()
	for len(topics) < 10 {
		topics = append(topics, fmt.Sprintf("many-%d", len(topics)))
		createOn(t, c.clients[0], topics[len(topics)-1], int32(n/10), 3)
	}
	return topics
}

// failOverLastBroker kills the third broker, and waits until the partitions that it led have new leaders.
func failOverLastBroker(t *testing.T, c *testCluster) (led []kadm.Partition, killed time.Time) {
	t.Helper()
	admin := kadm.NewClient(c.client(t, kgo.SeedBrokers(c.clients[0], c.clients[1])))
	victim := c.ids[2]
	led, err := ledBy(t.Context(), admin, victim)
	if err != nil {
		t.Fatal(err)
	}
	killed = time.Now()
	c.brokers[2].Kill()
	for left := led; len(left) > 0 || err != nil; {
		if time.Since(killed) > 2*time.Minute {
			t.Fatalf("broker %d still leads %d partitions two minutes after it was killed: %v", victim, len(left), err)
		}
		left, err = ledBy(t.Context(), admin, victim)
	}
	return led, killed
}

// ledBy returns the partitions that the given broker leads or that have no leader, according to the metadata of any broker.
func ledBy(ctx context.Context, admin *kadm.Client, id int32) (led []kadm.Partition, err error) {
	topics, err := admin.ListTopics(ctx)
	if err = errors.Join(err, topics.Error()); err != nil {
		return nil, err
	}
	for _, d := range topics {
		for _, p := range d.Partitions {
			if p.Leader == id || p.Leader < 0 {
				led = append(led, kadm.Partition{Topic: p.Topic, Partition: p.Partition})
			}
		}
	}
	return led, nil
}

// writeTo writes one record to each of the partitions.
func writeTo(t *testing.T, c *testCluster, partitions []kadm.Partition) {
	t.Helper()
	client := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond))
	cluster.Produce(t.Context(), t, client, recordsFor(partitions)...)
}

func recordsFor(partitions []kadm.Partition) []*kgo.Record {
	return column(partitions, func(p kadm.Partition) *kgo.Record {
		return &kgo.Record{Topic: p.Topic, Partition: p.Partition, Value: []byte("record")}
	})
}
