package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

const graceMs = 1200

type brokers = []kafka.BrokerID

// story observes broker 1. It leads partition 0 with two followers and partition 1 alone, and follows broker 2 in partition 2.
type story struct {
	Tracker
	Observation
	t    *testing.T
	last Effects
}

func newStory(t *testing.T) *story {
	records := []record.Record{&record.TopicRecord{Name: "t", TopicID: kafka.TopicID{1}}}
	for i, isr := range []brokers{{1, 2, 3}, {1}, {2, 1, 3}} {
		records = append(records, &record.RegisterBrokerRecord{BrokerID: kafka.BrokerID(i + 1)},
			&record.PartitionRecord{TopicID: kafka.TopicID{1}, PartitionID: kafka.PartitionID(i), Replicas: isr, ISR: isr, Leader: isr[0], LeaderEpoch: 5})
	}
	delta := image.NewDelta(image.Empty())
	for _, r := range records {
		if err := delta.ReplayAt(0, r); err != nil {
			t.Fatal(err)
		}
	}
	return &story{Tracker: Tracker{Self: 1, GraceMs: graceMs}, Observation: Observation{Image: delta.Apply(image.Position{})}, t: t}
}

// after advances the time and checks the verdict of each partition.
func (s *story) after(ms int64, want ...Verdict) {
	s.t.Helper()
	s.NowMs += ms
	s.last = s.Observe(s.Observation)
	got := make([]Verdict, len(want))
	for i := range got {
		got[i], _ = s.last.View.Route(s.Image.TopicByName("t"), kafka.PartitionID(i))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("at %d ms, got the verdicts %v, want %v", s.NowMs, got, want)
	}
}

func (s *story) respond(id kafka.PartitionID, leader Leader) {
	s.RecordResponse([]PartitionState{{PartitionKey: PartitionKey{kafka.TopicID{1}, id}, Leader: leader}}, s.NowMs)
}

func TestVerdictsWithoutAResponse(t *testing.T) {
	for name, c := range map[string]struct {
		Observation
		want []Verdict
	}{
		"controller outage or busy disk": {Observation{LeaseExpired: true}, []Verdict{Serve, Serve, Serve}},
		"controller is reachable":        {Observation{Unreachable: brokers{2, 3}}, []Verdict{Serve, Serve, Serve}},
		"stalled but not replaced":       {Observation{LeaseExpired: true, DiskStalled: true}, []Verdict{Serve, Serve, Serve}},
		"all peers are stopped":          {Observation{LeaseExpired: true, Unreachable: brokers{2, 3}, Stopped: brokers{2, 3}}, []Verdict{Serve, Serve, Serve}},
		"isolated":                       {Observation{LeaseExpired: true, Unreachable: brokers{2, 3}}, []Verdict{Redirect, Serve, Refresh}},
		"one silent, one stopped":        {Observation{LeaseExpired: true, Unreachable: brokers{2, 3}, Stopped: brokers{3}}, []Verdict{Redirect, Serve, Refresh}},
		"one follower is left":           {Observation{LeaseExpired: true, Unreachable: brokers{2}}, []Verdict{Refresh, Serve, Refresh}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t)
			c.Image = s.Image
			s.Observation = c.Observation
			if s.after(0); s.last.Unpark != (c.want[0] != Serve) {
				t.Errorf("got Unpark=%t", s.last.Unpark)
			}
			s.after(graceMs-1, Serve, Serve, Serve)
			s.after(1, c.want...)
			view := s.last.View
			if s.after(PeriodMs-1, c.want...); s.last.View != view {
				t.Error("the view was replaced without new evidence")
			}
			s.after(1, Serve, Serve, Serve)
			s.after(10*PeriodMs, Serve, Serve, Serve)
		})
	}
}

func TestUnreachableFollowerThatFetchesPreventsARedirect(t *testing.T) {
	s := newStory(t)
	s.LeaseExpired, s.Unreachable = true, brokers{2, 3}
	s.after(0)
	s.RecordFetch(3, graceMs)
	s.after(graceMs, Refresh)
	s.after(graceMs, Redirect)
	s.LeaseExpired = false
	s.after(1, Serve)
}

func TestStalledBrokerRedirectsWhileAPeerReportsItsReplacement(t *testing.T) {
	s := newStory(t)
	s.DiskStalled = true
	s.after(0)
	first := s.last.Query.Peer
	if s.after(minQueryIntervalMs); s.last.Query != nil {
		t.Error("two queries are in flight")
	}
	s.respond(0, Leader{2, 4}) // the peer is behind
	if s.after(minQueryIntervalMs, Serve, Serve, Serve); s.last.Query.Peer == first {
		t.Error("the second query went to the same peer")
	}
	for range 2 {
		s.respond(0, Leader{2, 6})
		s.after(PeriodMs-1, Redirect, Serve, Serve)
	}
	if _, leader := s.last.View.Route(s.Image.TopicByName("t"), 0); leader != (Leader{2, 6}) {
		t.Errorf("got leader %v", leader)
	}
	s.RecordResponse(nil, s.NowMs)
	s.after(1, Serve, Serve, Serve)
	s.respond(2, Leader{2, 5}) // this broker has left the ISR
	s.after(1, Serve, Serve, Redirect)
	s.DiskStalled = false
	s.after(1, Serve, Serve, Serve)
}

func TestPendingFetchOfARefusingFollowerPreventsARedirect(t *testing.T) {
	s := newStory(t)
	s.LeaseExpired, s.Unreachable, s.Stopped = true, brokers{2, 3}, brokers{3}
	s.after(0)
	s.RecordFetch(3, 5000)
	s.after(5000, Refresh)
	s.after(graceMs, Redirect)
}

func TestBrokerThatLostOnlyTheControllersQueriesItsPeers(t *testing.T) {
	s := newStory(t)
	s.LeaseExpired = true
	for range 3 { // a busy disk applies metadata slowly
		s.Image = newStory(t).Image
		s.after(0)
		if s.after(staleAfterMs - 1); s.last.InDoubt {
			t.Fatal("a busy disk caused doubt")
		}
	}
	if s.after(1); s.last.Query == nil {
		t.Fatal("no query was sent")
	}
	s.respond(2, Leader{2, 5}) // the peer may have missed an ISR expansion
	s.after(1, Serve, Serve, Serve)
	s.respond(0, Leader{2, 6})
	s.after(1, Redirect, Serve, Serve)
}

func TestBrokerIsBehindUntilItAppliesItsReplacement(t *testing.T) {
	s := newStory(t)
	s.DiskStalled = true
	s.after(0)
	s.respond(0, Leader{2, 6})
	if s.after(1, Redirect); !s.last.View.Behind() {
		t.Error("the old image does not count as stale")
	}
	delta := image.NewDelta(s.Image)
	p := &record.PartitionRecord{TopicID: kafka.TopicID{1}, Replicas: brokers{1, 2, 3}, ISR: brokers{2, 3}, Leader: 2, LeaderEpoch: 6}
	if err := delta.ReplayAt(1, p); err != nil {
		t.Fatal(err)
	}
	s.Image = delta.Apply(image.Position{})
	if s.after(1, Redirect); s.last.View.Behind() {
		t.Error("the new image counts as stale")
	}
}

func TestLaggingPeerWithdrawsNoRedirect(t *testing.T) {
	s := newStory(t)
	s.DiskStalled = true
	s.after(0)
	s.respond(0, Leader{2, 6})
	s.RecordResponse([]PartitionState{
		{PartitionKey: PartitionKey{kafka.TopicID{1}, 0}, Leader: Leader{1, 5}}, {PartitionKey: PartitionKey{kafka.TopicID{1}, 2}, Leader: Leader{3, 6}},
	}, s.NowMs)
	s.after(1, Redirect)
	s.RecordResponse([]PartitionState{
		{PartitionKey: PartitionKey{kafka.TopicID{1}, 0}, Leader: Leader{2, 6}},
		{PartitionKey: PartitionKey{kafka.TopicID{1}, 2}, Leader: Leader{3, 6}, ISR: brokers{3, 1}},
	}, s.NowMs)
	s.after(1, Redirect, Serve, Redirect)
}

func TestUnparkedFetchDoesNotDelayRedirection(t *testing.T) {
	for _, stopped := range []brokers{nil, {2}} {
		s := newStory(t)
		s.LeaseExpired, s.Stopped = true, stopped
		s.after(0)
		s.after(staleAfterMs)
		for _, id := range (brokers{2, 3}) {
			s.RecordFetch(id, s.NowMs+15_000)
			s.Unreachable = append(s.Unreachable, id)
			s.after(0)
		}
		s.after(graceMs, Redirect)
	}
}

func TestLeadsNoneNeedsASuccessorForEveryPartition(t *testing.T) {
	s := newStory(t)
	s.LeaseExpired, s.Unreachable = true, brokers{2, 3}
	s.after(0)
	for _, id := range []kafka.PartitionID{2, 1, 0} {
		s.respond(id, Leader{3, 6})
		if s.after(graceMs, Redirect); s.last.View.LeadsNone(s.Image.TopicByName("t")) != (id == 0) {
			t.Errorf("wrong result after partition %d has moved", id)
		}
	}
}

func TestISRFollowsThePeersReports(t *testing.T) {
	s := newStory(t)
	s.DiskStalled = true
	s.after(0)
	for _, c := range []struct{ reported, want brokers }{{brokers{1, 2, 3}, brokers{2, 3}}, {brokers{2}, brokers{2}}, {brokers{2, 3}, brokers{2, 3}}} {
		s.RecordResponse([]PartitionState{{PartitionKey{kafka.TopicID{1}, 0}, Leader{2, 6}, c.reported}}, s.NowMs)
		s.after(1, Redirect)
		if got := s.last.View.ISR(s.Image.TopicByName("t"), 0); !slices.Equal(got, c.want) {
			t.Errorf("got the ISR %v after a report of %v, want %v", got, c.reported, c.want)
		}
	}
	s.RecordResponse([]PartitionState{{PartitionKey{kafka.TopicID{1}, 2}, Leader{2, 5}, brokers{2, 4}}}, s.NowMs)
	s.after(1)
	if got := s.last.View.ISR(s.Image.TopicByName("t"), 2); !slices.Equal(got, brokers{2}) {
		t.Errorf("got the ISR %v within one epoch, want only the replica that both the image and the report have", got)
	}
}
