package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// readOrders runs a member of the group "readers" until the returned function is called. It commits the offsets of records before it sends them to
// seen.
func readOrders(ctx context.Context, t *testing.T, address, name string, seen chan<- string, o ...kgo.Opt) (leave func()) {
	t.Helper()
	c := client(t, address, append([]kgo.Opt{
		kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.ClientID(name),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.HeartbeatInterval(100 * time.Millisecond),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond), // A new assignment waits for the fetch in flight.
	}, o...)...)
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			fetches := c.PollFetches(ctx)
			if ctx.Err() != nil {
				return
			}
			if err := errors.Join(fetches.Err(), c.CommitUncommittedOffsets(ctx)); err != nil {
				t.Logf("%s continues after error: %v", name, err) // the node restarts
			}
			fetches.EachRecord(func(r *kgo.Record) { seen <- string(r.Value) })
		}
	}()
	return func() {
		cancel()
		<-ended
		c.Close()
	}
}

// awaitAssignment waits until the group is a stable consumer group in which each named member has the given number of partitions.
func awaitAssignment(ctx context.Context, t *testing.T, c *kgo.Client, partitions int, names ...string) {
	t.Helper()
	var last string
	for ctx.Err() == nil {
		q := kmsg.NewPtrConsumerGroupDescribeRequest()
		q.Groups = []string{"readers"}
		a, err := q.RequestWith(ctx, c)
		if err != nil {
			last = err.Error()
			time.Sleep(20 * time.Millisecond)
			continue
		}
		has := map[string]int{}
		for _, m := range a.Groups[0].Members {
			for _, topic := range m.Assignment.TopicPartitions {
				has[m.ClientID] += len(topic.Partitions)
			}
		}
		good := a.Groups[0].State == "Stable" && len(a.Groups[0].Members) == len(names)
		for _, name := range names {
			good = good && has[name] == partitions
		}
		if good {
			return
		}
		last = fmt.Sprintf("%+v", a.Groups[0])
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatalf("timed out waiting for %v to have %d partitions each: %s", names, partitions, last)
}

// TestConsumersOfBothProtocols migrates a running group from the classic protocol to the consumer protocol (KIP-848) and back, with a node restart in
// between. Each record must be consumed exactly once.
func TestConsumersOfBothProtocols(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	cfg := combined(t, "group.consumer.min.heartbeat.interval.ms=100", "group.consumer.heartbeat.interval.ms=100")
	address, stop := run(t, cfg)
	c := client(t, address, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	if _, err := createTopic(ctx, t, c, "orders", 4); err != nil {
		t.Fatal(err)
	}
	seen, phase := make(chan string, 100), 0
	pass := func() {
		t.Helper()
		phase++
		want := map[string]bool{}
		for p := range int32(4) {
			r := &kgo.Record{Topic: "orders", Partition: p, Value: fmt.Appendf(nil, "%d/%d", phase, p)}
			if err := c.ProduceSync(ctx, r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			want[string(r.Value)] = true
		}
		for len(want) > 0 {
			select {
			case r := <-seen:
				if !want[r] {
					t.Fatalf("consumed %s, want one of %v", r, want)
				}
				delete(want, r)
			case <-ctx.Done():
				t.Fatalf("timed out waiting to consume %v", want)
			}
		}
	}
	leaveOld := readOrders(ctx, t, address, "old", seen)
	pass()
	leaveNew := readOrders(ctx, t, address, "new", seen, kgo.ServerSideBalancer())
	awaitAssignment(ctx, t, c, 2, "old", "new")
	pass()
	leaveOld()
	awaitAssignment(ctx, t, c, 4, "new")
	pass()
	leaveOld = readOrders(ctx, t, address, "old again", seen)
	awaitAssignment(ctx, t, c, 2, "new", "old again")
	pass()
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Broker.Listeners[0].Bind.Port = netip.MustParseAddrPort(address).Port()
	run(t, cfg)
	awaitAssignment(ctx, t, c, 2, "new", "old again")
	pass()
	leaveNew()
	pass()
	leaveOld()
}
