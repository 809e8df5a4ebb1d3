package randomized

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// flushEachRecord is the topic config with which acknowledged records survive the loss of every page cache.
var flushEachRecord = map[string]*string{"flush.messages": new("1")}

// TestReferencePowerLossOfAll cuts the power of the whole reference cluster once in each of KVORUM_ROUNDS rounds. The brokers keep their defaults, and
// the topics have flush.messages=1. No acknowledged record, committed offset or committed transaction may be lost.
//
// Besides the load of TestReferenceFaults, a wideTopic receives small and large batches on many partitions. Each round first gives the write-ahead log
// something that its replay must respect. The disks stall briefly, so that the power often fails while an fsync is pending.
func TestReferencePowerLossOfAll(t *testing.T) {
	p := startPowerTestbed(t, testbedOptions{reference: true, prepare: createFlushedTopics}, "", "60ms")
	c, w := startCopiers(p.testbed), newWideTopic(p.testbed)
	preludes := []func(){func() { w.during(p.forceTruncation) }, w.recreate, func() {}}
	rounds, offset := number(t, "KVORUM_ROUNDS", len(preludes)), number(t, "KVORUM_SEED", 1)-1
	losses := 0
	for round := range rounds {
		preludes[(offset+round)%len(preludes)]()
		interrupt := (offset+round)%4 == 2
		p.inject("power", fmt.Sprintf("all, round %d", round), func() {
			w.during(func() {
				time.Sleep(p.upTo(200 * time.Millisecond)) // Vary the timing of the power loss.
				p.powerOffAll()
			})
			losses++
			if p.startAll(); interrupt {
				time.Sleep(p.upTo(400 * time.Millisecond)) // The power fails again while the nodes recover.
				p.powerOffAll()
				losses++
				p.startAll()
			}
			for _, n := range p.nodes {
				n.WaitReady(p.ctx, t)
			}
		})
		w.check()
	}
	c.finish()
	c.check()
	p.validate()
	p.reportLosses(losses)
	truncations := p.truncations()
	if truncations == 0 && rounds >= 20 {
		t.Error("no follower has truncated its log")
	}
	t.Logf("%d power losses in %d rounds: %d records acknowledged in %d incarnations of %s; %d truncations", losses, rounds, w.acknowledged(),
		w.incarnations, wideTopicName, truncations)
}

// createFlushedTopics creates the topics of the workloads and of the coordinators with flush.messages=1, before they have any records.
func createFlushedTopics(s *testbed) {
	client, err := kgo.NewClient(append(peer.ClientOptions(s.ctx), kgo.SeedBrokers(s.addresses...))...)
	if err != nil {
		s.t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for _, topic := range []string{recordsTopic, ordersTopic, copiesTopic} {
		create(s.ctx, s.t, admin, partitions, numBrokers, flushEachRecord, topic)
	}
	err = cluster.Until(s.ctx, recoveryTimeout, func(ctx context.Context) error {
		// Looking up a coordinator creates its topic.
		if err := errors.Join(admin.FindGroupCoordinators(ctx, nodeGroup).Error(), admin.FindTxnCoordinators(ctx, "any").Error()); err != nil {
			return err
		}
		responses, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "flush.messages", Value: new("1")}}, "__consumer_offsets", "__transaction_state")
		for _, r := range responses {
			err = errors.Join(err, r.Err)
		}
		return err
	})
	if err != nil {
		s.t.Fatalf("set flush.messages for the coordinators' topics: %v", err)
	}
}

func (p *powerTestbed) powerOffAll() { p.powerOff(p.random.Perm(len(p.nodes)), len(p.nodes)) }

// startAll starts the nodes in random order and does not wait for them.
func (p *powerTestbed) startAll() {
	for _, n := range p.random.Perm(len(p.nodes)) {
		p.nodes[n].Start(p.t)
	}
}

// forceTruncation lets a node append records that do not reach its followers, and kills it. When it returns as a follower, it truncates those records.
func (p *powerTestbed) forceTruncation() {
	host := p.random.IntN(len(p.nodes))
	n := p.nodes[host]
	p.inject("truncate", n.String(), func() {
		for other := range p.nodes {
			if other != host {
				p.network.Cut(host, other)
			}
		}
		time.Sleep(100 * time.Millisecond) // Let the producers reach the node.
		n.Kill()
		p.network.Heal()
		p.load.awaitAcksAfter(p.t, time.Now()) // The other nodes have taken over.
		n.Start(p.t)
		n.WaitReady(p.ctx, p.t)
		p.awaitInSync()
	})
}

// truncations returns how often the nodes have logged that a follower truncated its log.
func (p *powerTestbed) truncations() (count int) {
	for _, n := range p.nodes {
		text, err := os.ReadFile(n.Process().Log())
		if err != nil {
			p.t.Fatal(err)
		}
		count += bytes.Count(text, []byte("follower truncated its log"))
	}
	return count
}
