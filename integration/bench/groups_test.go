package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kvorum/integration/kit/crowd"
	"kvorum/internal/testkit/testtier"
)

// TestNodeGroups measures consumer groups that use the consumer rebalance protocol (KIP-848) on one node.
func TestNodeGroups(t *testing.T) {
	testtier.Soak(t, "KVORUM_BENCH")
	// The consumers send no heartbeats while the other node is measured, so their sessions must outlast its warm-up.
	both := startNodesWith(t, map[string]string{"group.consumer.max.session.timeout.ms": "600000", "group.consumer.session.timeout.ms": "600000"})
	t.Run("changes", func(t *testing.T) { measureRebalances(t, both) })
	t.Run("heartbeats", func(t *testing.T) { measureHeartbeats(t, both) })
}

// assignmentInterval is slightly longer than the default of group.consumer.assignment.interval.ms.
const assignmentInterval = 1100 * time.Millisecond

// groupTopics is the number of topics over which a group's partitions are spread.
const groupTopics = 10

// measureRebalances measures a rebalance, from the moment one consumer joins or leaves until every member has the new group epoch and every
// partition has an owner. Each round has one join and one leave.
func measureRebalances(t *testing.T, both []testNode) {
	t.Helper()
	groups := map[side]*crowd.Group{}
	for _, c := range both {
		groups[c.side] = newGroup(t, c, "crowd", sizes.groupMembers, sizes.groupPartitions, 0)
		settle(t, groups[c.side])
	}
	type round struct {
		took []time.Duration
		cpu  float64 // seconds per rebalance
	}
	row := fmt.Sprintf("Rebalance of %d consumers and %d partitions", sizes.groupMembers, sizes.groupPartitions)
	rounds := compare(t, row, both, nodeWarmup, func(c testNode) (r round, cost float64) {
		group := groups[c.side]
		for _, change := range []func(context.Context) error{group.Join, group.Remove} {
			time.Sleep(assignmentInterval) // otherwise the coordinator delays the new assignment
			before := c.cpuSeconds(t)
			d, err := group.Change(groupContext(t), change)
			if err != nil {
				t.Fatalf("%s: %v", c.side, err)
			}
			r.took, r.cpu, cost = append(r.took, d), r.cpu+(c.cpuSeconds(t)-before)/2, cost+d.Seconds()
		}
		return r, cost
	})
	for _, c := range both {
		noteSpread(t, c.side, row, slices.Concat(column(rounds[c.side], func(r round) []time.Duration { return r.took })...))
		cpu := medianOf(column(rounds[c.side], func(r round) float64 { return r.cpu }))
		note(t, c.side, "CPU time per rebalance", cpu, fmt.Sprintf("%.0f ms", cpu*1000))
		groups[c.side].Close()
	}
}

// measureHeartbeats measures the CPU usage and the latency of heartbeats in stable groups, at the default heartbeat interval.
func measureHeartbeats(t *testing.T, both []testNode) {
	t.Helper()
	const groups = 10
	members := map[side][]*crowd.Member{}
	for _, c := range both {
		for i := range groups {
			group := newGroup(t, c, fmt.Sprint("quiet-", i), sizes.heartbeatMembers/groups, groupTopics, membersPerConnection)
			defer group.Close()
			settle(t, group)
			members[c.side] = append(members[c.side], group.Members...)
		}
	}
	type round struct {
		cores     float64
		latencies []time.Duration
	}
	row := fmt.Sprintf("CPU usage, heartbeats of %d consumers", sizes.heartbeatMembers)
	rounds := compare(t, row, both, nextWarmup, func(c testNode) (round, float64) {
		before := c.cpuSeconds(t)
		latencies := sendHeartbeats(t, members[c.side], sizes.heartbeats)
		cores := (c.cpuSeconds(t) - before) / sizes.heartbeats.Seconds()
		return round{cores, latencies}, cores
	})
	for _, c := range both {
		cores := medianOf(column(rounds[c.side], func(r round) float64 { return r.cores }))
		note(t, c.side, row, cores, fmt.Sprintf("%.3f cores", cores))
		noteLatency(t, c.side, "Heartbeat latency", slices.Concat(column(rounds[c.side], func(r round) []time.Duration { return r.latencies })...))
	}
}

// membersPerConnection is the number of members per connection. A node with a limit of 20,000 file descriptors accepts 2,500 connections.
const membersPerConnection = 5

// heartbeatInterval is Apache Kafka's default for group.consumer.heartbeat.interval.ms.
const heartbeatInterval = 5 * time.Second

// sendHeartbeats sends the heartbeats of all members for the given duration and returns their latencies.
func sendHeartbeats(t *testing.T, all []*crowd.Member, length time.Duration) (took []time.Duration) {
	t.Helper()
	var working errgroup.Group
	shares := slices.Collect(slices.Chunk(all, max(1, len(all)/crowd.Workers)))
	times := make([][]time.Duration, len(shares))
	for i, share := range shares {
		working.Go(func() error {
			started := time.Now()
			for n := 0; ; n++ {
				due := started.Add(heartbeatInterval * time.Duration(n) / time.Duration(len(share)))
				if due.Sub(started) >= length {
					return nil
				}
				time.Sleep(time.Until(due)) // spread the heartbeats evenly over the interval
				sent := time.Now()
				if err := share[n%len(share)].Heartbeat(); err != nil {
					return err
				}
				times[i] = append(times[i], time.Since(sent))
			}
		})
	}
	if err := working.Wait(); err != nil {
		t.Fatal(err)
	}
	return slices.Concat(times...)
}

// groupContext returns a context with the timeout for a group operation.
func groupContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// settle joins all members to the group. It tolerates a coordinator that is still loading its groups.
func settle(t *testing.T, consumers *crowd.Group) {
	t.Helper()
	consumers.Retry = true
	defer func() { consumers.Retry = false }()
	if err := consumers.Settle(groupContext(t), 1); err != nil {
		t.Fatal(err)
	}
}

// newGroup creates the topics and the consumers of a group. The consumers do not join yet.
func newGroup(t *testing.T, on testNode, group string, members, partitions, sharing int) *crowd.Group {
	t.Helper()
	consumers := &crowd.Group{Address: on.node.Bootstrap, ID: group, Partitions: partitions, MembersPerConn: sharing}
	for i := range groupTopics {
		consumers.Topics = append(consumers.Topics, fmt.Sprintf("%s-%d", group, i))
		createOn(t, on.node.Bootstrap, consumers.Topics[i], int32(partitions/groupTopics), 1)
	}
	awaitTopics(t, on.node.Bootstrap, consumers)
	for range members {
		if err := consumers.Add(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return consumers
}

// awaitTopics waits until every partition of the group's topics has a leader and the group has a coordinator.
func awaitTopics(t *testing.T, address string, consumers *crowd.Group) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, admin := groupContext(t), kadm.NewClient(client)
	for {
		topics, err := admin.ListTopics(ctx, consumers.Topics...)
		led := 0
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader >= 0 {
				led++
			}
		})
		if err = errors.Join(err, admin.FindGroupCoordinators(ctx, consumers.ID)[consumers.ID].Err); err == nil && led == consumers.Partitions {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("group %s: %d of %d partitions have a leader: %v", consumers.ID, led, consumers.Partitions, err)
		}
		time.Sleep(50 * time.Millisecond) // poll interval
	}
}
