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

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/crowd"
	"kvorum/integration/kit/peer"
)

// TestNodeGroups measures what consumer groups of the newer protocol cost a node of each make,
// the short form kvorum's alone. Both run all the time and take turns.
func TestNodeGroups(t *testing.T) {
	var both []contender
	for _, s := range []side{kvorum, apache} {
		if s == apache && !full {
			continue
		}
		node := formatGroupNode(t, s)
		node.StartReady(t.Context(), t)
		both = append(both, contender{side: s, node: node})
	}
	t.Run("changes", func(t *testing.T) { measureChanges(t, both) })
	t.Run("heartbeats", func(t *testing.T) { measureHeartbeats(t, both) })
}

func formatGroupNode(t *testing.T, s side) *cluster.Single {
	// Consumers say nothing while it is the other node's turn.
	properties := map[string]string{"group.consumer.max.session.timeout.ms": "600000", "group.consumer.session.timeout.ms": "600000"}
	if s == kvorum {
		return cluster.FormatSingleKvorum(t.Context(), t, properties)
	}
	kit := requireApache(t)
	node := cluster.FormatSingleApache(t.Context(), t, kit, kit.StartDriver(t), properties)
	node.Server.(*peer.Node).JVM = serverJVM
	return node
}

// assignmentInterval is that of group.consumer.assignment.interval.ms by default, and a bit more.
const assignmentInterval = 1100 * time.Millisecond

// groupTopics are so many that each has a tenth of the partitions.
const groupTopics = 10

// measureChanges measures how long it takes from one consumer who comes or goes until every other
// one is at the group's new epoch and every partition has an owner.
func measureChanges(t *testing.T, both []contender) {
	t.Helper()
	members, partitions := sizes.groupMembers, sizes.groupPartitions
	took, cpu, together := map[side][]time.Duration{}, map[side][]float64{}, map[side]time.Duration{}
	crowds := map[side]*crowd.Group{}
	for _, c := range both {
		crowds[c.side] = gather(t, c, "crowd", members, partitions, 0)
		began := time.Now()
		settle(t, crowds[c.side])
		together[c.side] = time.Since(began)
	}
	for range sizes.groupChanges + 1 {
		for _, c := range both {
			who := crowds[c.side]
			for _, do := range []func(context.Context) error{who.Join, who.Remove} {
				time.Sleep(assignmentInterval) // so that the change does not have to wait for it
				before := c.loaded().cpuSeconds(t)
				d, err := who.Change(within(t), do)
				if err != nil {
					t.Fatalf("%s: %v", c.side, err)
				}
				took[c.side] = append(took[c.side], d)
				cpu[c.side] = append(cpu[c.side], c.loaded().cpuSeconds(t)-before)
			}
		}
		slices.Reverse(both)
	}
	for _, c := range both {
		what := fmt.Sprintf("a consumer comes or goes, of %d with %d partitions", members, partitions)
		noteSpread(t, c.side, what+": all at the new epoch, least / median / most", "half of Apache's", took[c.side][2:])
		_, median, _ := spread(cpu[c.side][2:])
		note(t, c.side, "the node's processor time for it", "", median, fmt.Sprintf("%.0f ms", median*1000))
		noteDuration(t, c.side, fmt.Sprintf("%d consumers come at once", members), "", together[c.side])
		crowds[c.side].Close()
	}
	if len(both) == 2 {
		notePairs(t, "the same, change by change: Apache's time for one of kvorum's", "2 at least", took)
		notePairs(t, "the same of processor time", "", cpu)
	}
}

// notePairs notes by how much Apache's node takes longer for a change than kvorum's has just before or after
// it. The first two changes warm up.
func notePairs[T time.Duration | float64](t *testing.T, what, target string, of map[side][]T) {
	t.Helper()
	var times []float64
	for i, own := range of[kvorum][2:] {
		if own > 0 {
			times = append(times, float64(of[apache][2+i])/float64(own))
		}
	}
	if len(times) == 0 {
		return
	}
	least, median, most := spread(times)
	note(t, kvorum, what, target, 0, fmt.Sprintf("%.3g (%.3g-%.3g)", median, least, most))
}

// measureHeartbeats measures the processor time of consumers who have nothing to say, each five
// seconds as by default.
func measureHeartbeats(t *testing.T, both []contender) {
	t.Helper()
	const groups = 10
	for _, c := range both {
		var crowds []*crowd.Group
		var all []*crowd.Member
		for i := range groups {
			who := gather(t, c, fmt.Sprint("quiet-", i), sizes.quietMembers/groups, groupTopics, quietSharing)
			settle(t, who)
			crowds, all = append(crowds, who), append(all, who.Members...)
		}
		beatFor(t, all, sizes.heartbeats/4)
		before := c.loaded().cpuSeconds(t)
		late := beatFor(t, all, sizes.heartbeats)
		cores := (c.loaded().cpuSeconds(t) - before) / sizes.heartbeats.Seconds()
		note(t, c.side, fmt.Sprintf("heartbeats of %d consumers", sizes.quietMembers), "0.2 cores", cores, fmt.Sprintf("%.3f cores", cores))
		noteDuration(t, c.side, "the answer to one, p99", "", quantile(late, 0.99))
		for _, who := range crowds {
			who.Close()
		}
	}
}

// quietSharing members share a connection: a node that may open 20,000 files takes 2,500.
const quietSharing = 5

// beatInterval is that of group.consumer.heartbeat.interval.ms by default.
const beatInterval = 5 * time.Second

// beatFor has each consumer send its heartbeats for a while, and returns how long answers took.
func beatFor(t *testing.T, all []*crowd.Member, length time.Duration) (took []time.Duration) {
	t.Helper()
	var working errgroup.Group
	shares := slices.Collect(slices.Chunk(all, max(1, len(all)/crowd.Workers)))
	times := make([][]time.Duration, len(shares))
	for i, share := range shares {
		working.Go(func() error {
			began := time.Now()
			for n := 0; ; n++ {
				due := began.Add(beatInterval * time.Duration(n) / time.Duration(len(share)))
				if due.Sub(began) >= length {
					return nil
				}
				time.Sleep(time.Until(due)) // that is the rate
				sent := time.Now()
				if err := share[n%len(share)].Beat(); err != nil {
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

// within bounds what a group does.
func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// settle has all members join. Their coordinator may have to load its groups first.
func settle(t *testing.T, who *crowd.Group) {
	t.Helper()
	who.Patient = true
	defer func() { who.Patient = false }()
	if err := who.Settle(within(t), 1); err != nil {
		t.Fatal(err)
	}
}

// gather makes a group's topics and its consumers, who have not joined yet.
func gather(t *testing.T, on contender, group string, members, partitions, sharing int) *crowd.Group {
	t.Helper()
	who := &crowd.Group{Address: on.node.Bootstrap, ID: group, Partitions: partitions, Sharing: sharing}
	for i := range groupTopics {
		who.Topics = append(who.Topics, fmt.Sprintf("%s-%d", group, i))
		createOn(t, on.node.Bootstrap, who.Topics[i], int32(partitions/groupTopics), 1)
	}
	awaitTopics(t, on.node.Bootstrap, who)
	for range members {
		if err := who.Add(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return who
}

// awaitTopics waits until the node has all topics of a group, and a coordinator for it.
func awaitTopics(t *testing.T, address string, who *crowd.Group) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, admin := within(t), kadm.NewClient(client)
	for {
		topics, err := admin.ListTopics(ctx, who.Topics...)
		led := 0
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader >= 0 {
				led++
			}
		})
		if err = errors.Join(err, admin.FindGroupCoordinators(ctx, who.ID)[who.ID].Err); err == nil && led == who.Partitions {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s has %d of %d partitions: %v", who.ID, led, who.Partitions, err)
		}
		time.Sleep(50 * time.Millisecond) // between two questions
	}
}
