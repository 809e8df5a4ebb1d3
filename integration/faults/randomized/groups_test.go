//go:build processes

package randomized

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

const (
	jobsTopic      = "jobs"
	jobsPartitions = 8
	jobsPause      = 20 * time.Millisecond
	workersGroup   = "workers"
	classicsGroup  = "classics"
	groupNodes     = 3
	// groupSession is the session timeout of group members.
	groupSession = 6 * time.Second
	// clientStartTimeout allows a JVM on a busy machine to compile its program and complete its first handshakes.
	clientStartTimeout = 10 * time.Minute
	// unlimitedCrashes lets the Java consumers stop without leaving their group any number of times.
	unlimitedCrashes = math.MaxInt32
)

// groups is a workload of a consumer-protocol group with members from three client libraries, a classic group, and a Kafka Streams application.
type groups struct {
	clientConfig
	t           *testing.T
	ctx         context.Context
	replicas    int         // replication factor of each topic
	adminClient *kgo.Client // the client underlying admin
	admin       *kadm.Client
	workers     *readers
	classics    *readers
	counts      *counts
	// stopProducing stops the producer, and stopConsuming stops the members in this process.
	stopProducing, stopConsuming context.CancelFunc
	writing, running             sync.WaitGroup
	programs                     []*peer.Running
	described                    atomic.Int64
	joined                       atomic.Int64 // the programs that have had an assignment
}

// TestGroupsSurviveFailovers kills, pauses and restarts the coordinators of the reference cluster while members join and leave groups. No partition may
// have two owners at the same time, no committed offset may be lost, each record must be counted once, and no group may stall.
func TestGroupsSurviveFailovers(t *testing.T) {
	testtier.Soak(t) // TestGroupsChangeCoordinators runs for every change.
	peer.Require(t, peer.V44)
	c := startCombinedReference(t.Context(), t)
	g := startGroups(t, groupNodes, c.clientConfig, 1) // A consumer that crashes keeps its partitions for the default session timeout of 45 s.
	g.failOver(func() *cluster.Node { return g.coordinator(c.nodes, workersGroup) }, g.progress)
	g.counts.restart(0)
	g.failOver(func() *cluster.Node { return g.coordinator(c.nodes, countsGroup) }, g.progress)
	g.finish()
	g.check("failovers")
}

// groupProperties returns broker configs with short session timeouts and heartbeat intervals.
func groupProperties() map[string]string {
	p := map[string]string{"broker.session.timeout.ms": "2000", "broker.heartbeat.interval.ms": "300"}
	for _, kind := range []string{"consumer", "streams", "share"} {
		for _, key := range []string{".min.session.timeout.ms", ".session.timeout.ms"} {
			p["group."+kind+key] = fmt.Sprint(groupSession.Milliseconds())
		}
		for _, key := range []string{".min.heartbeat.interval.ms", ".heartbeat.interval.ms"} {
			p["group."+kind+key] = "300"
		}
	}
	return p
}

// newGroups creates the topics. It returns one context for the producer and one for the members.
func newGroups(t *testing.T, replicas int, c clientConfig, topics ...string) (g *groups, writing, working context.Context) {
	t.Helper()
	g = &groups{clientConfig: c, t: t, ctx: peer.WithClientOptions(t.Context(), c.security...), replicas: replicas}
	client := g.client()
	g.adminClient, g.admin = client, kadm.NewClient(client)
	for _, topic := range topics {
		cluster.CreateTopic(g.ctx, t, g.admin, jobsPartitions, int16(replicas), cluster.MinISR(max(1, replicas-1)), topic)
	}
	writing, g.stopProducing = context.WithCancel(g.ctx)
	working, g.stopConsuming = context.WithCancel(g.ctx)
	t.Cleanup(func() {
		g.stopProducing()
		g.stopConsuming()
		g.writing.Wait()
		g.running.Wait()
		client.Close()
	})
	return g, writing, working
}

// startGroups creates the topics, starts the members, and waits until they make progress. Each Java consumer stops without leaving its group at most
// crashes times.
func startGroups(t *testing.T, replicas int, c clientConfig, crashes int) *groups {
	t.Helper()
	g, writing, working := newGroups(t, replicas, c, jobsTopic, countedTopic, countsTopic)
	g.workers = newReaders(workersGroup, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	g.classics = newReaders(classicsGroup, kgo.SessionTimeout(groupSession), kgo.RebalanceTimeout(groupSession), kgo.HeartbeatInterval(300*time.Millisecond))
	g.writing.Go(func() { g.write(writing) })
	// Kafka Streams starts first. On a busy machine, it would otherwise compete for minutes with the members that keep reconnecting.
	g.counts = g.count(working)
	g.awaitStart("Kafka Streams", g.progressOn(countedTopic))
	g.join(working, crashes)
	g.running.Go(func() { g.describe(working) })
	g.awaitStart("the Java and librdkafka members", func(context.Context) error {
		if n := int(g.joined.Load()); n < len(g.programs) {
			return fmt.Errorf("%d of %d programs have had an assignment", n, len(g.programs))
		}
		return nil
	})
	g.await("the groups start consuming", g.progress())
	return g
}

// client returns a client with short timeouts for unavailable nodes. The caller must close it.
func (g *groups) client(options ...kgo.Opt) *kgo.Client {
	client, err := (&nodeLoad{bootstrap: g.bootstrap, auth: g.security}).client(options...)
	if err != nil {
		panic(err) // The options are invalid.
	}
	return client
}

// write produces jobs, and records for the Kafka Streams application to count.
func (g *groups) write(ctx context.Context) {
	client := g.client(kgo.AllowIdempotentProduceCancellation())
	defer client.Close()
	for n := 0; ctx.Err() == nil; n++ {
		var records []*kgo.Record
		for i := range 8 {
			key := fmt.Appendf(nil, "key-%d", (n+i)%countedKeys)
			records = append(records, &kgo.Record{Topic: jobsTopic, Value: key}, &kgo.Record{Topic: countedTopic, Key: key, Value: key})
		}
		client.ProduceSync(ctx, records...) // A failed record may still be in the log, and is then consumed too.
		time.Sleep(jobsPause)
	}
}

// failOver kills, pauses and restarts the node that currently has some role, and waits for progress after each fault.
func (g *groups) failOver(victim func() *cluster.Node, progress func() func(context.Context) error) {
	g.t.Helper()
	n := victim()
	n.Kill()
	g.await("the members make progress after a kill", progress())
	cluster.StartReady(g.ctx, g.t, n)

	n = victim()
	n.Pause()
	time.Sleep(faultLength)
	n.Resume()
	g.await("the members make progress after a pause", progress())

	n = victim()
	n.Stop(g.t)
	cluster.StartReady(g.ctx, g.t, n)
	g.await("the members make progress after a restart", progress())
}

func (g *groups) coordinator(nodes []*cluster.Node, group string) (n *cluster.Node) {
	g.t.Helper()
	g.await("there is a coordinator of "+group, func(ctx context.Context) error {
		found := g.admin.FindGroupCoordinators(ctx, group)[group]
		i := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.ID == found.NodeID })
		if found.Err != nil || i < 0 {
			return errors.Join(found.Err, fmt.Errorf("the coordinator is node %d", found.NodeID))
		}
		n = nodes[i]
		return nil
	})
	return n
}

// await waits until the condition returns no error.
func (g *groups) await(what string, is func(context.Context) error) {
	g.t.Helper()
	cluster.Eventually(g.ctx, g.t, what, is)
}

// awaitStart is like await, for clients in other processes that have just been started.
func (g *groups) awaitStart(clients string, working func(context.Context) error) {
	g.t.Helper()
	if err := cluster.Until(g.ctx, clientStartTimeout, working); err != nil {
		g.t.Fatalf("%s did not start within %v: %v", clients, clientStartTimeout, err)
	}
}

// endOffsets lists the end offsets of topics. It fails while one of them is empty, because a group would reach those offsets without having started.
func (g *groups) endOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	ends, err := g.admin.ListEndOffsets(ctx, topics...)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("list the end offsets: %w", err)
	}
	records := map[string]int64{}
	ends.Each(func(end kadm.ListedOffset) { records[end.Topic] += end.Offset })
	for _, topic := range topics {
		if records[topic] == 0 {
			return nil, fmt.Errorf("%s has no records yet", topic)
		}
	}
	return ends, nil
}

// progress returns a condition that holds once all groups have committed every record that existed when the condition was first checked.
func (g *groups) progress() func(context.Context) error { return g.progressOn(jobsTopic, countedTopic) }

// progressOn is like progress, for the groups that consume the given topics.
func (g *groups) progressOn(topics ...string) func(context.Context) error {
	var ends kadm.ListedOffsets
	return func(ctx context.Context) (err error) {
		if ends == nil {
			if ends, err = g.endOffsets(ctx, topics...); err != nil {
				return err
			}
		}
		offsets := g.admin.FetchManyOffsets(ctx, workersGroup, classicsGroup, countsGroup)
		ends.Each(func(end kadm.ListedOffset) {
			for _, group := range map[string][]string{jobsTopic: {workersGroup, classicsGroup}, countedTopic: {countsGroup}}[end.Topic] {
				if at, _ := offsets[group].Fetched.Lookup(end.Topic, end.Partition); at.At < end.Offset {
					err = errors.Join(err, offsets[group].Err, fmt.Errorf("%s is at %d of %d in %s-%d", group, at.At, end.Offset, end.Topic, end.Partition))
				}
			}
		})
		return err
	}
}

// describe repeatedly describes the consumer group and checks that no partition is assigned to two members.
func (g *groups) describe(ctx context.Context) {
	client := g.client()
	defer client.Close()
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		resp, err := (&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{workersGroup}}).RequestWith(ctx, client)
		if err != nil || len(resp.Groups) != 1 || kerr.ErrorForCode(resp.Groups[0].ErrorCode) != nil {
			continue // The coordinator is unavailable.
		}
		g.described.Add(1)
		owner := map[int32]string{}
		for _, m := range resp.Groups[0].Members {
			for _, topic := range m.Assignment.TopicPartitions {
				for _, p := range topic.Partitions {
					if owner[p] != "" {
						g.t.Errorf("the coordinator assigned both %s and %s to partition %d in epoch %d", owner[p], m.MemberID, p, resp.Groups[0].Epoch)
					}
					owner[p] = m.MemberID
				}
			}
		}
	}
}

// finish stops the producer, waits until all records are consumed, and stops the members.
func (g *groups) finish() {
	g.t.Helper()
	g.stopProducing()
	g.writing.Wait()
	g.await("the groups have consumed all records", g.progress())
	g.stopConsuming()
	for _, p := range g.programs {
		p.Stop()
	}
	g.running.Wait()
}

// check compares the members' histories with the final offsets.
func (g *groups) check(what string) {
	g.t.Helper()
	violations, polled, committed, assigned, lost := g.counts.check(), 0, int64(0), 0, 0
	for _, r := range []*readers{g.workers, g.classics} {
		offsets, ends := g.offsets(r.group)
		violations = slices.Concat(violations, r.members.Check(offsets, ends), r.owners.Check())
		p, c := r.members.Counts()
		a, l := r.owners.Counts()
		polled, committed, assigned, lost = polled+p, committed+c, assigned+a, lost+l
	}
	for _, v := range violations[:min(len(violations), 20)] {
		g.t.Error(v)
	}
	g.t.Logf("%s: %d records acknowledged as read by groups, %d polled; %d partition assignments, %d lost; %d records counted by Kafka Streams; group "+
		"described %d times; %d violations",
		what, committed, polled, assigned, lost, g.counts.total(), g.described.Load(), len(violations))
}

// offsets returns a group's committed offsets and the end offsets of jobsTopic.
func (g *groups) offsets(group string) (committed, ends map[int32]int64) {
	g.t.Helper()
	committed, ends = map[int32]int64{}, map[int32]int64{}
	g.await("the final offsets are fetched", func(ctx context.Context) error {
		listed, err := g.admin.ListEndOffsets(ctx, jobsTopic)
		if err = errors.Join(err, listed.Error()); err != nil {
			return err
		}
		offsets, err := g.admin.FetchOffsets(ctx, group)
		listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
		offsets.Each(func(o kadm.OffsetResponse) { committed[o.Partition] = o.At })
		return errors.Join(err, offsets.Error())
	})
	return committed, ends
}
