package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replay"
)

// TestProbeEndpoints checks which listeners are probed, and in which order.
func TestProbeEndpoints(t *testing.T) {
	endpoint := func(name string, protocol int16) image.Endpoint {
		return image.Endpoint{Name: name, Host: "h", Port: 1, SecurityProtocol: protocol}
	}
	all := []image.Endpoint{endpoint("TLS", 1), endpoint("SASL", 2), endpoint("SASL_TLS", 3), endpoint("PLAIN", 0), endpoint("OTHER", 0)}
	for _, c := range []struct {
		preferred       string
		canAuthenticate bool
		of              []image.Endpoint
		want            []string
	}{
		{"", false, all, []string{"PLAIN", "OTHER", "SASL"}},
		{"OTHER", false, all, []string{"OTHER", "PLAIN", "SASL"}},
		{"SASL", false, all, []string{"SASL", "PLAIN", "OTHER"}},
		{"TLS", false, all, []string{"PLAIN", "OTHER", "SASL"}},
		{"TLS", true, all, []string{"TLS", "PLAIN", "OTHER", "SASL"}},
		{"", false, all[:1], nil},
		{"TLS", false, all[2:3], nil},
		{"SASL_TLS", true, all[2:3], []string{"SASL_TLS"}},
		{"", false, nil, nil},
	} {
		var got []string
		for _, e := range probeEndpoints(c.of, c.preferred, c.canAuthenticate) {
			got = append(got, e.Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("preferred %q: got %v, want %v", c.preferred, got, c.want)
		}
	}
}

// coreWithBrokers returns an active core with unfenced brokers that have two endpoints each.
func coreWithBrokers(brokers int) *Core {
	c := New(Config{PropagationWaitMs: 1000})
	c.role, c.epoch, c.out = active, 7, &Effects{}
	for i := range brokers {
		c.brokers.list = append(c.brokers.list, &observedBroker{
			id: kafka.BrokerID(i), epoch: 5, unfenced: true, applied: kafka.NoOffset,
			endpoints: []image.Endpoint{{Name: "A"}, {Name: "B"}},
		})
	}
	return c
}

// TestProbeFailures checks the probe schedule for a broker that never responds. Probes rotate through its endpoints, every 100 ms for a few seconds,
// and then with backoff and only while a reply is waiting.
func TestProbeFailures(t *testing.T) {
	c := coreWithBrokers(1)
	b := c.brokers.list[0]
	var times []int64
	names := map[string]int{}
	for c.now = 1; c.now < 1_000_000; c.now++ {
		if c.now == 100_000 {
			if len(times) != eagerProbes {
				t.Errorf("got %d probes with no reply waiting, want %d", len(times), eagerProbes)
			}
			c.parked.propagating = []parkedReply{{id: 1, need: 10}}
		}
		*c.out = Effects{}
		c.probe()
		for _, p := range c.out.Probes {
			times = append(times, c.now)
			names[p.Endpoint.Name]++
			c.stepProbed(Probed{Broker: 0, Epoch: 5, Leader: 7, Problem: "refused"})
		}
		if next := c.nextProbe(); next != 0 && next <= c.now {
			t.Fatalf("at %d, the next probe is scheduled for %d, want a later time", c.now, next)
		}
	}
	if times[1]-times[0] != eagerPauseMs {
		t.Errorf("the second probe came after %d ms", times[1]-times[0])
	}
	last := len(times) - 1
	if gap := times[last] - times[last-1]; gap != probeBackoff.Max.Milliseconds() || b.answers {
		t.Errorf("final probe interval is %d ms, want %d", gap, probeBackoff.Max.Milliseconds())
	}
	if names["A"] < eagerProbes/2 || names["B"] < eagerProbes/2 {
		t.Errorf("got probes per endpoint %v", names)
	}
}

// TestStaleProbeResultsAreIgnored checks that probe state does not outlive a broker epoch or a leader epoch.
func TestStaleProbeResultsAreIgnored(t *testing.T) {
	c := coreWithBrokers(2)
	b := c.brokers.list[0]
	c.probe()
	for _, ev := range []Probed{
		{Broker: 0, Epoch: 4, Leader: 7}, // previous broker epoch
		{Broker: 0, Epoch: 5, Leader: 6}, // previous leader epoch
		{Broker: 9, Epoch: 5, Leader: 7}, // no longer registered
		{Broker: 0, Epoch: 5, Leader: 7, Applied: 1},
	} {
		c.stepProbed(ev) // the log is empty, so no offset can have been applied
		if b.answers || b.applied != kafka.NoOffset {
			t.Errorf("stale result %+v was accepted: %+v", ev, b)
		}
	}
	b.answers, b.applied, b.failures = true, 20, 3
	c.brokers.begin()
	if b := c.brokers.list[0]; b.answers || b.inFlight || b.applied != kafka.NoOffset || b.failures != 0 || len(b.endpoints) != 2 ||
		!b.unfenced {
		t.Errorf("a new active controller starts with %+v", b)
	}
}

// TestProbesOfManyBrokers checks the limit on the total probe rate.
func TestProbesOfManyBrokers(t *testing.T) {
	const brokers = 1000
	c := coreWithBrokers(brokers)
	c.parked.propagating = []parkedReply{{id: 1, need: 1}}
	probes := 0
	for c.now = 1; c.now <= 10_000; c.now++ {
		*c.out = Effects{}
		c.probe()
		probes += len(c.out.Probes)
		for _, p := range c.out.Probes {
			b := c.brokers.find(p.Broker, p.Epoch)
			b.inFlight, b.answers = false, true
			c.replicas.progress[kafka.NodeID(b.id)] = progress{reached: 1}
			c.stepProbed(Probed{Broker: p.Broker, Epoch: p.Epoch, Leader: p.Leader, Applied: 3})
		}
	}
	if perSecond := probes / 10; perSecond > 17_000 {
		t.Errorf("%d brokers were probed %d times per second", brokers, perSecond)
	}
}

// TestLocalBroker checks that the broker in this process reports its own progress. It is not probed, and is not tracked by Fetches, which it never
// sends.
func TestLocalBroker(t *testing.T) {
	c := coreWithBrokers(2)
	c.replay = replay.New(nil)
	for _, ev := range []Applied{{Broker: 0, End: 12}, {Broker: 0, End: 11}} {
		if _, err := c.Step(1, ev); err != nil {
			t.Fatal(err)
		}
	}
	if seen := c.seenBy(c.brokers.list[0]); seen != 12 {
		t.Errorf("got applied end %d for the local broker, want 12", seen)
	}
	if c.brokers.list[0].inFlight || !c.brokers.list[1].inFlight || c.unprobed() != 1 {
		t.Errorf("probes in flight: %v and %v, %d unprobed; want only the remote broker", c.brokers.list[0].inFlight, c.brokers.list[1].inFlight, c.unprobed())
	}
}

// TestFetchReportsAppliedOffset checks that a broker that reports its applied offset in Fetches is tracked by that offset and is not probed, and that
// it is probed again if it stops reporting.
func TestFetchReportsAppliedOffset(t *testing.T) {
	c := coreWithBrokers(2)
	c.replay = replay.New(nil)
	fetched := func(offset kafka.Offset, applied bool) {
		if _, err := c.Step(1, Fetched{Replica: 0, Offset: offset, Applied: applied}); err != nil {
			t.Fatal(err)
		}
	}
	fetched(12, true)
	reportedEnd, other := c.brokers.list[0], c.brokers.list[1]
	if seen := c.seenBy(reportedEnd); seen != 12 || reportedEnd.inFlight || !other.inFlight || c.unprobed() != 1 {
		t.Errorf("got applied end %d, want 12; probes in flight: %v and %v, want only the second", seen, reportedEnd.inFlight, other.inFlight)
	}
	c.brokers.begin()
	if c.brokers.list[0].reportedEnd != 0 {
		t.Error("a new active controller kept an offset reported in the previous epoch")
	}
	fetched(12, true)
	fetched(20, false)
	if b := c.brokers.list[0]; b.reportedEnd != 0 || !b.inFlight {
		t.Errorf("a broker that stopped reporting its applied offset is not probed: %+v", b)
	}
}

// TestStuckBrokerIsLeftOut checks that a broker that heartbeats but applies no metadata delays only a few changes, and that replies wait for it again
// once it makes progress.
func TestStuckBrokerIsLeftOut(t *testing.T) {
	c := coreWithBrokers(2)
	know := func(id kafka.NodeID, end kafka.Offset) {
		c.replicas.progress[id] = progress{reached: end, passed: end}
	}
	know(1, 5)
	// change simulates a change whose records end at need, and returns how long its reply waits.
	change := func(need kafka.Offset) (waited int64) {
		know(0, need)
		began := c.now
		c.parked.propagating = append(c.parked.propagating, parkedReply{need: need, giveUpMs: c.now + c.cfg.PropagationWaitMs})
		for *c.out = (Effects{}); len(c.out.Replies) == 0; c.now++ {
			c.releasePropagated()
		}
		return c.now - 1 - began
	}
	c.now = 1_000_000
	for i := range kafka.Offset(20) {
		want := int64(0)
		if i < maxStuck {
			want = c.cfg.PropagationWaitMs
		}
		if got := change(10 + i); got != want {
			t.Fatalf("change %d waited %d ms, want %d", i, got, want)
		}
	}
	know(1, 20)
	if got := change(40); got != c.cfg.PropagationWaitMs {
		t.Errorf("after the broker made progress, a change waited %d ms, want %d", got, c.cfg.PropagationWaitMs)
	}
	know(1, 60)
	if got := change(50); got != 0 {
		t.Errorf("a change that all brokers had applied waited %d ms", got)
	}
}
