//go:build processes

package randomized

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/clock/jump"
)

const (
	// jumpLength is the size of a wall clock jump. It exceeds every session timeout and every other timeout in these tests' clusters.
	jumpLength = time.Hour
	// jumpSession is shorter than jumpLength, but long enough that no session expires on a busy machine.
	jumpSession = 5 * time.Minute

	stampedTopic = "stamped"
)

// clockTestbed is a testbed in which the test controls each node's wall clock.
type clockTestbed struct {
	*testbed
	clocks   []string        // clock offset files, by node
	stamping *kgo.Client     // produces to and consumes stampedTopic, whose timestamps reveal the brokers' clocks
	leads    map[int32]int32 // maps each broker to the partition of stampedTopic that it leads
	member   *kgo.Client     // the only member of a stable consumer group
}

func startClockTestbed(t *testing.T) *clockTestbed {
	t.Helper()
	c := &clockTestbed{leads: map[int32]int32{}}
	dir := t.TempDir()
	for host := range numBrokers {
		c.clocks = append(c.clocks, filepath.Join(dir, fmt.Sprint(host)))
		if err := jump.Set(c.clocks[host], 0); err != nil {
			t.Fatal(err)
		}
	}
	m := testbedOptions{reference: true, binary: cluster.PlantedBinary(t)}
	m.wrap = func(host int) []string { return []string{"env", "KVORUM_CLOCK=" + c.clocks[host]} }
	c.testbed = startTestbed(t, m)
	c.startStamping()
	c.startMember()
	c.awaitInSync()
	return c
}

// startStamping creates a LogAppendTime topic in which each broker leads one partition.
func (c *clockTestbed) startStamping() {
	c.t.Helper()
	c.stamping = c.connect(kgo.DefaultProduceTopic(stampedTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumeTopics(stampedTopic), kgo.FetchMaxWait(100*time.Millisecond))
	admin, own := kadm.NewClient(c.stamping), "LogAppendTime"
	cluster.CreateTopic(c.ctx, c.t, admin, numBrokers, numBrokers, map[string]*string{"message.timestamp.type": &own}, stampedTopic)
	for deadline := time.Now().Add(recoveryTimeout); len(c.leads) != numBrokers; time.Sleep(20 * time.Millisecond) { // poll interval
		topics, err := admin.ListTopics(c.ctx, stampedTopic)
		if err != nil {
			c.t.Fatal(err)
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("the %d partitions of %s do not have distinct leaders: %v", numBrokers, stampedTopic, topics)
		}
		clear(c.leads)
		for _, p := range topics[stampedTopic].Partitions {
			if p.Leader >= 0 {
				c.leads[p.Leader] = p.Partition
			}
		}
	}
}

// startMember starts a consumer and waits until it has joined its group.
func (c *clockTestbed) startMember() {
	c.t.Helper()
	joined, join := context.WithCancel(c.ctx)
	defer join()
	c.member = c.connect(kgo.ConsumeTopics(stampedTopic), kgo.ConsumerGroup("stays"), kgo.SessionTimeout(jumpSession),
		kgo.RebalanceTimeout(jumpSession),
		kgo.HeartbeatInterval(100*time.Millisecond), kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { join() }))
	select {
	case <-joined.Done():
	case <-time.After(recoveryTimeout):
		c.t.Fatalf("the consumer did not join its group within %v", recoveryTimeout)
	}
}

// connect returns a client. The caller must close it while the nodes are running, so that a consumer can leave its group.
func (c *clockTestbed) connect(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client := cluster.NewClient(c.t, c.load.options(options...)...)
	return client
}

// set sets the offset of a node's wall clock.
func (c *clockTestbed) set(node int, by time.Duration) {
	c.t.Helper()
	if err := jump.Set(c.clocks[node], by); err != nil {
		c.t.Fatal(err)
	}
}

// stamp produces a record to a broker and checks that its timestamp reflects the clock offset by.
func (c *clockTestbed) stamp(node int, by time.Duration) {
	c.t.Helper()
	partition := c.leads[c.nodes[node].(*cluster.Node).ID]
	ctx, cancel := context.WithTimeout(c.ctx, recoveryTimeout)
	defer cancel()
	if _, err := c.stamping.ProduceSync(ctx, &kgo.Record{Partition: partition}).First(); err != nil {
		c.t.Fatalf("produce to %s: %v\n%s", c.nodes[node], err, c.report())
	}
	var records []*kgo.Record
	for len(records) == 0 && ctx.Err() == nil {
		records = c.stamping.PollFetches(ctx).Records()
	}
	if len(records) != 1 || records[0].Partition != partition {
		c.t.Fatalf("consumed %v, want one record of partition %d (%v)\n%s", records, partition, ctx.Err(), c.report())
	}
	if off := time.Now().Add(by).Sub(records[0].Timestamp); off.Abs() > jumpLength/2 {
		c.t.Fatalf("the clock of %s, shifted by %v, is off by %v", c.nodes[node], by, off)
	}
}

// jump shifts a node's wall clock under load and then restores it. It waits for an acknowledged record and commit after each change.
func (c *clockTestbed) jump(node int, by time.Duration) {
	c.inject("clock", fmt.Sprintf("%s by %v and back", c.nodes[node], by), func() {
		c.set(node, by)
		c.stamp(node, by)
		if c.load.waitAfter(time.Now()) < 0 {
			c.t.Fatalf("no record and commit were acknowledged within %v\n%s", recoveryTimeout, c.report())
		}
		time.Sleep(100 * time.Millisecond) // Let timers fall due while the clock is shifted.
		c.set(node, 0)
		c.stamp(node, 0)
	})
}

// startWithWrongClock kills a node, restarts it with a wrong clock, and corrects the clock under load.
func (c *clockTestbed) startWithWrongClock(node int, by time.Duration) {
	c.inject("kill", fmt.Sprintf("%s, started with its clock off by %v, then corrected", c.nodes[node], by), func() {
		c.nodes[node].Kill()
		c.set(node, by)
		cluster.StartReady(c.ctx, c.t, c.nodes[node])
		if c.load.waitAfter(time.Now()) < 0 {
			c.t.Fatalf("no record and commit were acknowledged within %v\n%s", recoveryTimeout, c.report())
		}
		c.set(node, 0)
	})
}

// TestClockJumps moves the nodes' wall clocks forward and backward by an hour under load. No broker or consumer session may expire, no leader may
// change, no replica may leave an ISR, and no write may fail. Nodes then start with a wrong clock, which is later corrected.
func TestClockJumps(t *testing.T) {
	c := startClockTestbed(t)
	defer c.stamping.Close()
	defer c.member.Close()
	name, generation := c.member.GroupMetadata()
	before := c.load.views(c.ctx)
	for node := range c.nodes {
		c.jump(node, jumpLength)
		c.jump(node, -jumpLength)
	}
	c.awaitInSync()
	if after := c.load.views(c.ctx); after != before {
		t.Errorf("leaders or ISRs changed because clocks jumped; before\n%s\nand after\n%s", before, after)
	}
	if n, g := c.member.GroupMetadata(); n != name || g != generation {
		t.Errorf("a consumer rejoined its group because clocks jumped: member %q in generation %d became %q in generation %d", name, generation, n, g)
	}
	c.startWithWrongClock(0, jumpLength)
	c.startWithWrongClock(1, -jumpLength)
	c.validate()
	for _, e := range c.load.writes.errors {
		t.Error(e)
	}
}
