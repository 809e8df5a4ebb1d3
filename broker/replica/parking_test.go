package replica

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	faultscore "kvorum/broker/faults/core"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// noWitnesses is a fault monitor that lets every fetch be parked.
type noWitnesses struct{}

func (noWitnesses) RecordFetch(kafka.BrokerID) bool                 { return true }
func (noWitnesses) RecordResponse(kafka.BrokerID)                   {}
func (noWitnesses) MayPark(faultscore.Link) bool                    { return true }
func (noWitnesses) Park(faultscore.Link, int, time.Duration) func() { return func() {} }
func (noWitnesses) DiskStalled() bool                               { return false }

// park parks a fetch of the follower, which has both records, and returns a channel that is closed when the fetch ends.
func (w *isolated) park() <-chan struct{} {
	w.ps.faults = noWitnesses{}
	w.follow(other, from("orders", 0, 2))
	o := FetchOptions{Replica: other, Idle: NewIdlePartitions(), Waited: func(time.Duration) {}}
	if !o.Idle.Add(other, new(w.follow(other, from("orders", 0, 2)))) {
		w.t.Fatal("the partition is not idle")
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		w.ps.Park(w.t.Context(), &o, protocol.ParkingOffer{MaxWait: time.Hour, Fetchers: 1})
	}()
	return ended
}

func TestParkedFollowerHasTheFullLagAfterAWrite(t *testing.T) {
	withoutLease(t, func(t *testing.T, w *isolated) {
		ended, lagMax := w.park(), time.Duration(w.ps.lagMaxMs)*time.Millisecond
		time.Sleep(lagMax / 3)
		w.produce(ProduceOptions{Acks: 0}, "orders", 1)
		<-ended
		removed := func(after time.Duration) bool {
			time.Sleep(after)
			w.ps.tick()
			return w.ps.Hosted()[0].leader.Proposed() != nil
		}
		if removed(lagMax) || !removed(time.Second) {
			t.Errorf("the follower was not removed from the ISR exactly %v after its fetch was parked last", lagMax)
		}
	})
}

// allowParking responds to the first fetch of a new source with an invitation to park, and returns the next fetch.
func (s *source) allowParking() *kmsg.FetchRequest {
	s.t.Helper()
	if _, offered := protocol.OfferedParking(s.next()); offered {
		s.t.Fatal("the follower offered parking before the leader had allowed it")
	}
	return s.respondIdle()
}

// respondIdle sends an empty response that allows parking, and returns the next fetch.
func (s *source) respondIdle() *kmsg.FetchRequest {
	s.t.Helper()
	resp := &kmsg.FetchResponse{Version: 17, SessionID: s.session}
	protocol.AllowParking(resp, 10*time.Second)
	s.answers <- resp
	return s.next()
}

// followsParking returns the source of the partition orders-0, to which the follower may offer parking.
func (w *world) followsParking(t *testing.T) *source {
	w.ps.client.Faults = noWitnesses{}
	s := w.follows(t)
	s.recalls = make(chan context.Context, 10)
	w.publish(topic("orders"), partition("orders", 0, other, self))
	return s
}

func wantOffer(t *testing.T, req *kmsg.FetchRequest, want time.Duration) {
	t.Helper()
	if offer, ok := protocol.OfferedParking(req); ok != (want > 0) || offer.MaxWait != want {
		t.Fatalf("the follower offers parking: %v, for %v, want an offer for %v", ok, offer.MaxWait, want)
	}
}

func TestFollowerKeepsPollingBetweenWrites(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := newWorld(t).followsParking(t)
		wantOffer(t, s.allowParking(), 10*time.Second)
		s.respond("orders", func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = batchAt(0, 0, 1) })
		s.next()
		time.Sleep(activePeriod - time.Millisecond)
		wantOffer(t, s.respondIdle(), 0)
		time.Sleep(time.Millisecond)
		wantOffer(t, s.respondIdle(), 10*time.Second)
	})
}

// The leader would remove the follower from the ISR at the next write if a parked fetch still reported a full disk.
func TestFollowerKeepsPollingWhileItsDiskIsFull(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := newDisk(t)
		s := newDiskMonitoredWorld(t, map[string]*diskspace.Disk{"/logs": d.Disk}).followsParking(t)
		s.allowParking()
		d.set(full)
		for range 2 {
			time.Sleep(activePeriod)
			wantOffer(t, s.respondIdle(), 0)
		}
		d.set(enough)
		time.Sleep(activePeriod)
		wantOffer(t, s.respondIdle(), 10*time.Second)
	})
}

func TestFollowerAbandonsTheParkedFetchOfAFailedLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newWorld(t)
		s := w.followsParking(t)
		s.allowParking()
		w.publish(elect("orders", 0, kafka.NoLeader))
		time.Sleep(recallTimeout + time.Millisecond)
		returned := time.Now()
		w.publish(elect("orders", 0, other))
		if req, _ := s.nextFetch(); req.SessionEpoch != 0 || len(s.dialed) != 2 || time.Since(returned) > 0 {
			t.Errorf("got session epoch %d on connection %d after %v, want a new session and connection without a delay", req.SessionEpoch, len(s.dialed),
				time.Since(returned))
		}
	})
}

func TestFollowerRecallsAParkedFetchToAddAPartition(t *testing.T) {
	w := newWorld(t)
	s := w.followsParking(t)
	if offer, _ := protocol.OfferedParking(s.allowParking()); offer != (protocol.ParkingOffer{MaxWait: 10 * time.Second, Fetchers: 1}) {
		t.Fatalf("got the offer %+v, want 10 seconds for one fetcher", offer)
	}
	w.publish(topic("payments"), partition("payments", 0, other, self))
	<-(<-s.recalls).Done()
	s.respond("", nil)
	if req, _ := s.nextFetch(); req.Topics[0].TopicID != topicID("payments") || req.SessionEpoch != 2 || len(s.dialed) != 1 {
		t.Errorf("got %+v after %d connections, want only the new partition in the same session and connection", req, len(s.dialed))
	}
}
