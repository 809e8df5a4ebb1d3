package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// observer is the detector of broker 0. Broker 1 leads it, broker 2 follows it, and the other brokers share no partition with it.
type observer struct {
	*Detector
	t      *testing.T
	nowMs  int64
	probes int
}

func newObserver(t *testing.T) *observer {
	o := &observer{Detector: New(Config{TimeoutMs: 1200, FetchWaitMs: 500}), t: t}
	for id := range kafka.BrokerID(100) {
		o.apply(&record.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: 5})
	}
	o.apply(&record.TopicRecord{Name: "t", TopicID: kafka.TopicID{1}})
	o.assign(0, 1, 0)
	o.assign(1, 0, 2)
	return o
}

func (o *observer) apply(r record.Record) {
	delta := image.NewDelta(o.image)
	if err := delta.ReplayAt(0, r); err != nil {
		o.t.Fatal(err)
	}
	o.Apply(image.Diff(o.image, delta.Apply(image.Position{})))
}

func (o *observer) assign(id kafka.PartitionID, replicas ...kafka.BrokerID) {
	o.apply(&record.PartitionRecord{TopicID: kafka.TopicID{1}, PartitionID: id, Replicas: replicas, ISR: replicas, Leader: replicas[0]})
}

// run advances the time, and calls traffic twice per second.
func (o *observer) run(ms int64, traffic func()) {
	for until := o.nowMs + ms; o.nowMs < until; o.nowMs++ {
		if o.nowMs >= o.wakeAtMs {
			o.probes += len(o.Tick(o.nowMs).Probe)
		}
		if o.nowMs%500 == 0 {
			traffic()
		}
	}
}

func (o *observer) wantUnreachable(want ...kafka.BrokerID) {
	o.t.Helper()
	var got []kafka.BrokerID
	for _, p := range o.Unreachable(o.nowMs) {
		got = append(got, p.Broker)
	}
	if !slices.Equal(got, want) {
		o.t.Fatalf("at %d ms, brokers %v are unreachable, want %v", o.nowMs, got, want)
	}
}

func TestHealthyClusterOf100BrokersNeedsNoProbes(t *testing.T) {
	o := newObserver(t)
	for id := kafka.BrokerID(3); id < 90; id++ {
		o.assign(kafka.PartitionID(id-1), 0, id)
	}
	o.run(60_000, func() {
		o.RecordResponse(1, o.nowMs)
		for id := range kafka.BrokerID(90) {
			o.RecordFetch(id, o.nowMs)
		}
	})
	if o.wantUnreachable(); o.probes > 0 {
		t.Errorf("sent %d probes", o.probes)
	}
}

func TestManySilentPeersAreProbedAtALimitedRate(t *testing.T) {
	o := newObserver(t)
	for id := kafka.BrokerID(3); id <= 40; id++ {
		o.assign(kafka.PartitionID(id-1), 0, id)
	}
	if o.run(1201, silence); len(o.Unreachable(o.nowMs)) != maxProbesPerInterval {
		t.Errorf("%d peers are unreachable after the timeout, want the first %d", len(o.Unreachable(o.nowMs)), maxProbesPerInterval)
	}
	o.run(10_000-o.nowMs, silence)
	if n, limit := len(o.Unreachable(o.nowMs)), 10_000/probeIntervalMs*maxProbesPerInterval; n != 40 || o.probes > limit {
		t.Errorf("%d peers are unreachable after %d probes, want all 40 after at most %d", n, o.probes, limit)
	}
}

func TestSilentPeersAreUnreachableUntilTheyRespondOrAreFenced(t *testing.T) {
	o := newObserver(t)
	o.run(1200, func() {})
	o.wantUnreachable()
	o.run(1, func() {})
	o.wantUnreachable(1, 2)
	if o.RecordFailedProbe(2, true); !slices.Equal(o.Stopped(), []kafka.BrokerID{2}) {
		t.Errorf("brokers %v are stopped, want 2", o.Stopped())
	}
	o.RecordResponse(1, o.nowMs)
	o.apply(&record.FenceBrokerRecord{ID: 2, Epoch: 5})
	o.run(500, func() {})
	o.wantUnreachable()
}

func TestOneWayFirewallIsReportedAfterLeadershipMoves(t *testing.T) {
	o := newObserver(t)
	fetches := func() {
		o.RecordFetch(1, o.nowMs)
		o.RecordFetch(2, o.nowMs)
	}
	o.run(2000, fetches)
	o.wantUnreachable(1)
	o.assign(0, 2, 0, 1)
	o.run(60_000, func() {
		fetches()
		o.RecordResponse(2, o.nowMs)
	})
	o.wantUnreachable(1)
}

func TestPausedObserverProbesAgainBeforeItAccuses(t *testing.T) {
	o := newObserver(t)
	o.run(1000, func() {})
	o.nowMs += 5000
	o.run(500, func() {})
	o.wantUnreachable()
}
