package bench

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testtier"
)

// TestNodeRebalanceDowntime measures how long partitions go unconsumed when a member of a KIP-848 consumer group joins, leaves or crashes, and how long a share
// group takes to consume a new partition. It runs with kvorum's adaptive heartbeat interval and with Apache Kafka's fixed interval of five seconds.
func TestNodeRebalanceDowntime(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	for _, interval := range []string{"", "5000"} {
		if interval != "" && !full {
			continue
		}
		for _, members := range sizes.readers {
			t.Run(fmt.Sprintf("%d-each-%s", members, interval), func(t *testing.T) {
				t.Parallel() // the subtests spend most of their time waiting
				node := readersNode(t, interval)
				t.Run("franz-go", func(t *testing.T) { (&readers{node: node, members: members}).measure(t) })
				t.Run("java", func(t *testing.T) { javaReaders(t, node, members) })
			})
		}
		t.Run("share-each-"+interval, func(t *testing.T) {
			t.Parallel()
			shareNewPartitions(t, readersNode(t, interval))
		})
	}
}

// readersNode starts a node with the given group heartbeat interval in milliseconds, or with the default if it is "".
func readersNode(t *testing.T, interval string) *cluster.Single {
	t.Helper()
	properties := map[string]string{"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1"}
	if interval != "" {
		properties["group.consumer.heartbeat.interval.ms"], properties["group.share.heartbeat.interval.ms"] = interval, interval
	}
	node := cluster.FormatSingleKvorum(t.Context(), t, properties)
	node.StartReady(t.Context(), t)
	return node
}

// logDurations logs the minimum, median and maximum duration of each kind of change.
func logDurations(t *testing.T, took map[string][]time.Duration) {
	t.Helper()
	for _, what := range slices.Sorted(maps.Keys(took)) {
		all := slices.Sorted(slices.Values(took[what]))
		t.Logf("%s: %s / %s / %s (%d)", what, short(all[0]), short(all[len(all)/2]), short(all[len(all)-1]), len(all))
	}
}

// javaReaders runs the measurement with Java consumers.
func javaReaders(t *testing.T, node *cluster.Single, members int) {
	kit := peer.Require(t, peer.V44)
	createOn(t, node.Bootstrap, "java", int32(2*members), 1)
	took := map[string][]time.Duration{}
	var all sync.Mutex
	ended := make(chan struct{})
	kit.Follow(t, func(line string) {
		all.Lock()
		defer all.Unlock()
		var what string
		var ms int64
		if n, _ := fmt.Sscan(line, &what, &ms); n == 2 {
			took[what] = append(took[what], time.Duration(ms)*time.Millisecond)
		} else if line == "end" {
			close(ended)
		}
	}, "programs/Readers.java", node.Bootstrap, "java", "java", fmt.Sprint(members), fmt.Sprint(2*members), fmt.Sprint(sizes.readerChanges))
	select {
	case <-ended:
	case <-groupContext(t).Done():
		t.Error("timed out waiting for the Java consumers to finish")
	}
	all.Lock()
	defer all.Unlock()
	logDurations(t, took)
}

// readers is a group of franz-go consumers on a topic with two partitions per member.
type readers struct {
	node        *cluster.Single
	members     int
	all         []*kgo.Client
	connections *connections // connections of the consumer that joined last

	mu      sync.Mutex
	owners  map[int32]*kgo.Client
	changed chan struct{} // signals an assignment change; has capacity 1
}

func (r *readers) measure(t *testing.T) {
	createOn(t, r.node.Bootstrap, "go", int32(2*r.members), 1)
	r.owners, r.changed = map[int32]*kgo.Client{}, make(chan struct{}, 1)
	for range r.members - 1 {
		r.join(t)
	}
	r.settle(t)
	took := map[string][]time.Duration{}
	for i := range sizes.readerChanges + sizes.readerDeaths {
		end := change{"left", r.leave}
		if i >= sizes.readerChanges {
			end = change{"died", r.die}
		}
		for _, c := range []change{{"joined", r.join}, end} {
			time.Sleep(2*time.Second + testseeds.Duration(5*time.Second)) // a random delay keeps the change out of phase with the heartbeats
			started := time.Now()
			c.do(t)
			r.settle(t)
			took[c.what] = append(took[c.what], time.Since(started))
		}
	}
	for len(r.all) > 0 {
		r.leave(t)
	}
	logDurations(t, took)
}

// change is a named change of the group membership.
type change struct {
	what string
	do   func(*testing.T)
}

func (r *readers) join(t *testing.T) {
	note := func(of func(c *kgo.Client, n int32)) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, c *kgo.Client, topics map[string][]int32) {
			r.mu.Lock()
			defer r.mu.Unlock()
			for _, n := range topics["go"] {
				of(c, n)
			}
			select {
			case r.changed <- struct{}{}:
			default:
			}
		}
	}
	gone := note(func(c *kgo.Client, n int32) {
		if r.owners[n] == c {
			delete(r.owners, n)
		}
	})
	r.connections = &connections{}
	c, err := kgo.NewClient(kgo.Dialer(r.connections.dial), kgo.SeedBrokers(r.node.Bootstrap), kgo.ConsumerGroup("go"), kgo.ConsumeTopics("go"),
		kgo.ServerSideBalancer(), kgo.OnPartitionsAssigned(note(func(c *kgo.Client, n int32) { r.owners[n] = c })),
		kgo.OnPartitionsRevoked(gone), kgo.OnPartitionsLost(gone))
	if err != nil {
		t.Fatal(err)
	}
	r.all = append(r.all, c)
}

func (r *readers) leave(*testing.T) {
	last := len(r.all) - 1
	r.all[last].Close()
	r.all = r.all[:last]
}

// die simulates a crash of the last consumer by closing its connections and rejecting new ones.
func (r *readers) die(t *testing.T) {
	last := len(r.all) - 1
	dead := r.all[last]
	r.all = r.all[:last]
	r.connections.cut()
	t.Cleanup(dead.Close)
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.owners, func(_ int32, c *kgo.Client) bool { return c == dead })
}

// connections tracks the connections of a consumer.
type connections struct {
	mu   sync.Mutex
	dead bool
	all  []net.Conn
}

func (l *connections) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.dead {
		c.Close()
		return nil, net.ErrClosed
	}
	l.all = append(l.all, c)
	return c, err
}

func (l *connections) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead = true
	for _, c := range l.all {
		if c != nil {
			c.Close()
		}
	}
}

// settle waits until every partition has an owner and every consumer has its share of the partitions.
func (r *readers) settle(t *testing.T) {
	t.Helper()
	ctx := groupContext(t)
	for !r.settled() {
		select {
		case <-r.changed:
		case <-ctx.Done():
			t.Fatalf("timed out with %d of %d partitions assigned", len(r.owners), 2*r.members)
		}
	}
}

func (r *readers) settled() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	owned := map[*kgo.Client]int{}
	for _, c := range r.owners {
		owned[c]++
	}
	underassigned := func(c *kgo.Client) bool { return owned[c] < 2*r.members/len(r.all) }
	return len(r.owners) == 2*r.members && !slices.ContainsFunc(r.all, underassigned)
}

// shareNewPartitions adds partitions to a topic that a share group consumes, and measures the time until the first record of each is consumed.
func shareNewPartitions(t *testing.T, node *cluster.Single) {
	createOn(t, node.Bootstrap, "jobs", 1, 1)
	ctx := groupContext(t)
	c, err := kgo.NewClient(kgo.SeedBrokers(node.Bootstrap), kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"), kgo.DefaultProduceTopic("jobs"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(200*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	read := func(value string) {
		for {
			found := false
			c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				r.Ack(kgo.AckAccept)
				found = found || string(r.Value) == value
			})
			if found {
				return
			}
			if ctx.Err() != nil {
				t.Fatalf("timed out waiting for record %s", value)
			}
		}
	}
	write := func(partition int32, value string) {
		for err := ctx.Err(); ; err = ctx.Err() {
			if err != nil {
				t.Fatal(err)
			}
			if c.ProduceSync(ctx, &kgo.Record{Partition: partition, Value: []byte(value)}).FirstErr() == nil {
				return
			}
		}
	}
	for ready := false; !ready; { // a new share group starts at the latest offset
		write(0, "ready")
		short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		ready = c.PollFetches(short).NumRecords() > 0
		cancel()
	}
	var took []time.Duration
	for n := range int32(sizes.readerChanges) {
		time.Sleep(2*time.Second + testseeds.Duration(5*time.Second))
		started := time.Now()
		if _, err := kadm.NewClient(c).CreatePartitions(ctx, 1, "jobs"); err != nil {
			t.Fatal(err)
		}
		value := strings.Repeat("x", int(n)+1)
		write(n+1, value)
		read(value)
		took = append(took, time.Since(started))
	}
	logDurations(t, map[string][]time.Duration{"read a new partition": took})
}
