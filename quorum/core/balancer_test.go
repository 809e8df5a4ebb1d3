package core

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/batch"
	"kvorum/quorum/balancer"
	"kvorum/quorum/controller"
)

// balancedCore drives an active core in auto mode. Appends commit, tasks run and new replicas catch up without delay.
type balancedCore struct {
	tb    testing.TB
	core  *Core
	nowMs int64
	log   []byte // the committed batches
	// steps holds the duration of each step, and authors counts the batches by the client ID of the balancer's author record.
	steps   []time.Duration
	authors map[string]int
	// unregistered is the index of the latest step that decided to unregister a broker.
	unregistered int
}

// newBalancedCore returns a cluster whose last hundredth of the brokers, or last broker, is empty. epochBase is 0 unless the quorum was recovered.
func newBalancedCore(tb testing.TB, brokers, partitions int, epochBase kafka.LeaderEpoch) *balancedCore {
	cfg := simConfig(100, 1)
	cfg.PropagationWaitMs, cfg.MaxIdleMs, cfg.BalanceIntervalMs, cfg.Authors = 0, 0, 0, true
	cfg.UncleanIntervalMs = 1 << 40 // The search for leaderless partitions runs whenever a decision requests it, but not periodically.
	cfg.Settings.SessionTimeoutMs, cfg.Settings.VoterIDs = 1<<40, []kafka.NodeID{100}
	cfg.Settings.Static = map[string]string{"kvorum.balancer.mode": "auto", "kvorum.balancer.interval.ms": "10000"}
	log := &benchLog{tb: tb}
	log.put(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(simLevel)}, 0)
	for id := range kafka.BrokerID(brokers) {
		log.put(&record.RegisterBrokerRecord{
			BrokerID: id, IncarnationID: kafka.UUID{1, 15: byte(id)}, BrokerEpoch: kafka.BrokerEpoch(id + 1), LogDirs: []kafka.DirectoryID{{2, 15: byte(id)}},
		}, 3)
	}
	random, used := rand.New(rand.NewPCG(1, 2)), brokers-max(brokers/100, 1)
	for i := range partitions {
		topic := kafka.TopicID{3, 14: byte(i / 100 >> 8), 15: byte(i / 100)}
		if i%100 == 0 {
			log.put(&record.TopicRecord{Name: fmt.Sprint("topic-", i/100), TopicID: topic}, 0)
		}
		var replicas []kafka.BrokerID
		for _, id := range random.Perm(used)[:3] {
			replicas = append(replicas, kafka.BrokerID(id))
		}
		log.put(&record.PartitionRecord{PartitionID: kafka.PartitionID(i % 100), TopicID: topic, Replicas: replicas, ISR: replicas, Leader: replicas[0]}, 0)
	}
	log.flush()
	c := &balancedCore{tb: tb, core: New(cfg), nowMs: 1_700_000_000_000, authors: map[string]int{}, log: log.data}
	c.failOver(2, epochBase, Committed{Batches: c.log})
	c.steps = nil
	return c
}

// failOver replaces the core with a new one, which reads the metadata from an event and becomes active.
func (c *balancedCore) failOver(term uint64, epochBase kafka.LeaderEpoch, metadata Event) {
	c.core = New(c.core.cfg)
	c.step(metadata)
	claim, _, err := batch.Next(c.step(Leadership{Term: term, Self: true}).Claim.Batch)
	if err != nil {
		c.tb.Fatal(err)
	}
	epoch := epochBase + kafka.LeaderEpoch(term)
	batch.Restamp(claim, c.core.end(), epoch)
	c.log = append(c.log, claim...)
	c.step(Committed{Batches: claim})
	c.step(Claimed{Term: term, Accepted: true, Epoch: epoch, End: c.core.end()})
}

// step feeds an event to the core, and then the events that follow from its effects.
func (c *balancedCore) step(ev Event) Effects {
	brokers, start := c.core.committed().BrokerCount(), time.Now()
	out, err := c.core.Step(c.nowMs, ev)
	if c.steps = append(c.steps, time.Since(start)); err != nil {
		c.tb.Fatal(err)
	}
	if out.Append != nil {
		if c.core.pending.BrokerCount() < brokers {
			c.unregistered = len(c.steps) - 1
		}
		c.countAuthors(out.Append.Batches)
		c.log = append(c.log, out.Append.Batches...)
		c.step(Committed{Batches: out.Append.Batches})
	}
	if out.Balancer != nil {
		c.step(BalancerResult{Result: out.Balancer.Run(nil)})
	}
	return out
}

func (c *balancedCore) countAuthors(batches []byte) {
	for v := range batch.All(batches) {
		records := v.MetadataRecords()
		if v.Control() || !records.Next() {
			continue
		}
		first, err := record.Decode(records.Value())
		if err != nil {
			c.tb.Fatal(err)
		}
		if noOp, ok := first.Record.(*record.NoOpRecord); ok && noOp.Author().Principal == api.Principal {
			c.authors[noOp.Author().ClientID]++
		}
	}
}

func (c *balancedCore) decommission(id int32) {
	document, _ := json.Marshal(api.Change{Action: api.StartDecommission, Broker: &id})
	req := protocol.NewDocumentRequest(protocol.KeyAlterBalancer, "balancer", document)
	c.step(Request{ID: 1, Body: req, Census: balancer.TakeCensus(c.core.committed(), req), DeadlineMs: 1 << 60})
}

// converge runs the core until the balancer has nothing left to do.
func (c *balancedCore) converge() api.Status {
	for round := range 100_000 {
		c.nowMs += 50
		c.step(Tick{})
		moves, _ := balancerstate.Moves.Read(c.core.committed(), statetable.Contents[statetable.Partition, balancerstate.Move]{})
		for _, m := range moves.Entries {
			c.catchUp(m.Key)
		}
		if round%100 != 99 {
			continue
		}
		if s := c.core.State().Balancer.Status(c.nowMs, 0); s.State == api.StateBalanced {
			return s
		}
	}
	c.tb.Fatalf("the balancer did not converge: %+v", c.core.State().Balancer.Status(c.nowMs, 5))
	return api.Status{}
}

func (c *balancedCore) catchUp(key statetable.Partition) {
	part := c.core.committed().Partition(key.Topic, key.Partition)
	p := kmsg.NewAlterPartitionRequestTopicPartition()
	p.Partition, p.LeaderEpoch, p.PartitionEpoch, p.NewISR = int32(key.Partition), int32(part.LeaderEpoch), int32(part.PartitionEpoch), kafka.Int32s(part.Replicas)
	c.step(Request{ID: 1, DeadlineMs: 1 << 60, Body: &kmsg.AlterPartitionRequest{
		Version: 2, BrokerID: int32(part.Leader), BrokerEpoch: int64(part.Leader) + 1,
		Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: key.Topic, Partitions: []kmsg.AlterPartitionRequestTopicPartition{p}}},
	}})
}

func TestBalancerRunsOnTheLoopAndSignsItsBatches(t *testing.T) {
	c := newBalancedCore(t, 5, 40, 0)
	if s := c.converge(); s.Brokers[4].Replicas < 22 || c.authors["replica-count"] == 0 {
		t.Errorf("the empty broker has %d of 120 replicas, and the authors are %v", s.Brokers[4].Replicas, c.authors)
	}
	c.decommission(0)
	if s := c.converge(); c.core.committed().Broker(0) != nil || s.Decommissions[0].State != api.DecommissionDone || c.authors["drain"] == 0 {
		t.Errorf("broker 0 is not decommissioned: %+v, with the authors %v", s.Decommissions, c.authors)
	}
	if c.step(Leadership{Term: 3}); c.core.State().Balancer != nil {
		t.Error("a controller that has resigned still publishes the balancer's view")
	}
}

// An operator's unregistration can enable elections, because the broker may have replicas. The balancer's unregistration cannot.
func TestDecommissionDoesNotSearchAllPartitionsForElections(t *testing.T) {
	c, searches := newBalancedCore(t, 5, 40, 0), 0
	elections := &c.core.timers[slices.IndexFunc(c.core.timers, func(t timer) bool { return t.name == electionTimer })]
	elections.decide = func(in controller.Input) (controller.Decision, bool) {
		searches++
		return controller.ElectUnclean(in)
	}
	c.decommission(0)
	if c.converge(); c.core.committed().Broker(0) != nil || searches > 0 {
		t.Errorf("broker 0 is registered as %+v after %d searches, want no registration and no search", c.core.committed().Broker(0), searches)
	}
	if c.step(Request{ID: 1, Body: &kmsg.UnregisterBrokerRequest{BrokerID: 1}, DeadlineMs: 1 << 60}); searches != 1 {
		t.Errorf("an operator's unregistration caused %d searches, want 1", searches)
	}
}

// BenchmarkBalancerStep fills 2 empty brokers of 200, then drains and unregisters one, with 200,000 partitions. No step of the loop should take over 10 ms.
// Tasks run between the steps, so a step can include garbage collection of the planner's memory, as on a server.
func BenchmarkBalancerStep(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	var steps []time.Duration
	var unregistration time.Duration
	for b.Loop() {
		c := newBalancedCore(b, 200, 200_000, 0)
		c.converge()
		c.decommission(0)
		b.ReportMetric(float64(c.converge().Counters.MovesCompleted), "moves")
		if c.core.committed().Broker(0) != nil {
			b.Fatal("broker 0 is still registered")
		}
		steps, unregistration = append(steps, c.steps...), max(unregistration, slices.Max(c.steps[c.unregistered:][:3]))
	}
	slices.Sort(steps)
	b.ReportMetric(steps[len(steps)-1].Seconds()*1000, "longest-step-ms")
	b.ReportMetric(unregistration.Seconds()*1000, "unregistration-step-ms")
	b.ReportMetric(steps[len(steps)*999/1000].Seconds()*1000, "p99.9-step-ms")
}

// holds reports whether the message of a hold contains text.
func (c *balancedCore) holds(text string) bool {
	return slices.ContainsFunc(c.core.State().Balancer.Status(c.nowMs, 0).Holds, func(h api.Hold) bool { return strings.Contains(h.Message, text) })
}

func TestHoldAfterQuorumRecoverySurvivesFailover(t *testing.T) {
	const base, holdMs = 1 << 20, 50_000
	if newBalancedCore(t, 5, 40, 0).holds("recovered") {
		t.Error("a new cluster is taken for a recovered one")
	}
	c := newBalancedCore(t, 5, 40, base)
	if !c.holds("recovered") {
		t.Error("no hold after a recovery")
	}
	c.nowMs += holdMs - 1
	if c.failOver(3, base, Committed{Batches: c.log}); !c.holds("recovered") {
		t.Error("the failover ended the hold")
	}
	c.nowMs++
	if c.failOver(4, base, Committed{Batches: c.log}); c.holds("recovered") {
		t.Error("the failover extended the hold")
	}
	c.converge()
}

func TestOperatorReassignmentIsProtectedAfterFailover(t *testing.T) {
	const protectedMs = 100_000
	for _, source := range []string{"log", "snapshot"} {
		c := newBalancedCore(t, 5, 40, 0)
		// The operator reverses every replica list, so the balancer cannot give the empty broker a replica without overriding the operator.
		topic := c.core.committed().TopicByName("topic-0")
		req := &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic.Name}}}
		for id, part := range topic.Partitions() {
			p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(id), Replicas: kafka.Int32s(part.Replicas)}
			slices.Reverse(p.Replicas)
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
		}
		c.step(Request{ID: 1, Body: req, DeadlineMs: 1 << 60})
		if source == "log" {
			c.failOver(3, 0, Committed{Batches: c.log})
		} else {
			c.failOver(3, 0, Loaded{Snapshot: replay.Snapshot{Image: c.core.committed()}})
		}
		for endMs := c.nowMs + protectedMs; c.nowMs < endMs; c.nowMs += 1000 {
			c.step(Tick{})
		}
		if len(c.authors) > 0 {
			t.Errorf("from the %s: the balancer wrote %v within 10 intervals", source, c.authors)
		}
		if s := c.converge(); s.Brokers[4].Replicas == 0 {
			t.Errorf("from the %s: the empty broker has no replicas after 10 intervals", source)
		}
	}
}

func TestRejectedRegistrationOfDecommissionedBrokerIsLoggedOncePerInterval(t *testing.T) {
	c := newBalancedCore(t, 5, 40, 0)
	c.decommission(4)
	c.converge()
	register := func(id int32) (logged []Note) {
		req := &kmsg.BrokerRegistrationRequest{Version: 4, BrokerID: id, ClusterID: c.core.cfg.Settings.ClusterID, IncarnationID: [16]byte{1, 15: byte(id)}}
		for range 100 {
			logged = append(logged, c.step(Request{ID: 1, Body: req, Caller: controller.Caller{Host: "192.0.2.4"}, DeadlineMs: 1 << 60}).Notes...)
		}
		return logged
	}
	for range 2 {
		if got := register(4); len(got) != 1 || !strings.Contains(got[0].Text, "decommissioned") || fmt.Sprint(got[0].Attrs) != "[broker 4 host 192.0.2.4]" {
			t.Errorf("100 registrations logged %+v, want one message with the broker and its host", got)
		}
		c.nowMs += rejectionLogIntervalMs
	}
	if got := register(9); len(got) > 0 {
		t.Errorf("registrations that are invalid for another reason logged %+v", got)
	}
}
