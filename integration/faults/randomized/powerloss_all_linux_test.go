//go:build processes

package randomized

import (
	"bytes"
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/kit/cluster"
)

// outages is the reference cluster with clients that run only while the test needs a load. After a power loss, the controller waits for a third of the
// session timeout before it accepts the new broker incarnations, and clients would spend that time on failed connections.
type outages struct {
	*powerTestbed
	wide     *wideTopic
	counters *counters
}

// TestReferencePowerLossOfAll cuts the power of the whole reference cluster in each of KVORUM_ROUNDS rounds. The brokers and the topics keep their
// defaults. No acknowledged record, committed offset or committed transaction may be lost.
//
// Two of three rounds begin with a change that the replay of the write-ahead log must respect. In every fourth round, the power fails again while the
// nodes recover. The disks stall briefly, so that the power often fails while an fsync is pending.
func TestReferencePowerLossOfAll(t *testing.T) {
	o := &outages{powerTestbed: startPowerTestbed(t, testbedOptions{reference: true, idle: true}, "", "60ms")}
	o.createTopics()
	o.wide, o.counters = newWideTopic(o.testbed), newCounters(o.testbed)
	preludes := []func(){o.forceTruncation, o.wide.recreate, func() {}}
	rounds, offset := number(t, "KVORUM_ROUNDS", len(preludes)), number(t, "KVORUM_SEED", 1)-1 // The batches of .ci/soak continue each other's sequence.
	for round := offset; round < offset+rounds && !t.Failed(); round++ {
		began := time.Now()
		preludes[round%len(preludes)]()
		o.underLoad(func() {
			time.Sleep(o.upTo(300 * time.Millisecond)) // Vary the timing of the power loss.
			o.powerOffAll()
		})
		o.startAll()
		if round%4 == 2 {
			time.Sleep(o.upTo(300 * time.Millisecond))
			o.powerOffAll()
			o.startAll()
		}
		for _, n := range o.nodes {
			n.WaitReady(o.ctx, t)
		}
		o.wide.check()
		o.counters.checkCommits()
		t.Logf("round %d took %s", round+1, ms(time.Since(began)))
	}
	o.counters.check()
	o.awaitInSync()
	dirs := cluster.DataDirs(o.nodes...)
	cluster.SameBytes(o.ctx, t, dirs, wideTopicName, widePartitions)
	cluster.SameBytes(o.ctx, t, dirs, copiesTopic, partitions)
	o.reportLosses()
	truncations, replays := o.countLogged("follower truncated its log"), o.countLogged("replayed the write-ahead log")
	if replays == 0 || truncations == 0 && rounds >= 20 {
		t.Error("the rounds have not caused both replays and truncations")
	}
	t.Logf("%d power losses: %d records acknowledged in %d incarnations of the topic, %d offset commits; %d replays, %d truncations", o.losses,
		o.wide.acknowledged(), o.wide.incarnations, o.counters.acknowledgedCommits, replays, truncations)
}

// createTopics creates the topics of the counters and of the coordinators.
func (o *outages) createTopics() {
	client := o.client()
	defer client.Close()
	admin := kadm.NewClient(client)
	for _, topic := range []string{recordsTopic, ordersTopic, copiesTopic} {
		cluster.CreateTopic(o.ctx, o.t, admin, partitions, -1, nil, topic)
	}
	err := cluster.Until(o.ctx, recoveryTimeout, func(ctx context.Context) error {
		// Looking up a coordinator creates its topic.
		return errors.Join(admin.FindGroupCoordinators(ctx, nodeGroup).Error(), admin.FindTxnCoordinators(ctx, counterID).Error())
	})
	if err != nil {
		o.t.Fatalf("create the coordinators' topics: %v", err)
	}
}

// underLoad calls do once all clients have been served, and then stops the clients.
func (o *outages) underLoad(do func()) {
	o.t.Helper()
	for _, start := range []func() (stop func()){o.counters.startTransactions, o.counters.startCommits, o.wide.start} {
		stop := start()
		defer stop()
	}
	do()
}

// background runs a client until stop is called or the test ends. It returns when the client has called served.
func (s *testbed) background(what string, client func(ctx context.Context, served func())) (stop func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	served := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() { client(ctx, sync.OnceFunc(func() { close(served) })) })
	stop = func() {
		cancel()
		running.Wait()
	}
	select {
	case <-served:
	case <-time.After(recoveryTimeout):
		stop()
		s.t.Fatalf("timed out after %v waiting for an acknowledgement from %s; the brokers report:\n%s", recoveryTimeout, what, s.load.views(s.ctx))
	}
	return stop
}

// forceTruncation lets a node append records that do not reach its followers, and kills it. When it returns as a follower, it truncates those records.
func (o *outages) forceTruncation() {
	o.awaitInSync()
	host := o.random.IntN(len(o.nodes))
	n := o.nodes[host]
	o.underLoad(func() {
		for other := range o.nodes {
			if other != host {
				o.network.Cut(host, other)
			}
		}
		time.Sleep(100 * time.Millisecond) // Let the clients reach the node.
		n.Kill()
		o.network.Heal()
	})
	stop := o.wide.start() // It returns when the other nodes have taken over.
	stop()
	cluster.StartReady(o.ctx, o.t, n)
	o.awaitInSync()
}

// countLogged returns how often the nodes have logged a message.
func (o *outages) countLogged(message string) (count int) {
	for _, n := range o.nodes {
		text, err := os.ReadFile(n.Process().Log())
		if err != nil {
			o.t.Fatal(err)
		}
		count += bytes.Count(text, []byte(message))
	}
	return count
}
