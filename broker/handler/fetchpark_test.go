package handler

import (
	"context"
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	faultscore "kvorum/broker/faults/core"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/security/link"
)

// parkingMonitor is a fault monitor that lets only the broker other park its fetches, and only if parked is not nil.
type parkingMonitor struct{ parked chan struct{} }

func (*parkingMonitor) RecordFetch(kafka.BrokerID) bool { return true }
func (*parkingMonitor) RecordResponse(kafka.BrokerID)   {}
func (*parkingMonitor) DiskStalled() bool               { return false }

func (m *parkingMonitor) MayPark(l faultscore.Link) bool { return m.parked != nil && l.Peer == other }

func (m *parkingMonitor) Park(faultscore.Link, int, time.Duration) func() {
	m.parked <- struct{}{}
	return func() {}
}

// parkingFixture returns a leader of three idle partitions, and a follower whose next fetch offers parking.
func parkingFixture(t *testing.T) (*fixture, *testFollower) {
	w := idleFixture(t, 3)
	w.faults.parked = make(chan struct{}, 1)
	f := w.follow(other, 15, 3)
	w.add(1)
	settle(f, w.follow(third, 15, 3))
	protocol.OfferParking(f.req, protocol.ParkingOffer{MaxWait: time.Hour, Fetchers: 1})
	return w, f
}

func TestParkedFetchReturnsEveryChange(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*fixture)
		want  map[int32]string
	}{
		"record appended": {func(w *fixture) { w.add(1) }, map[int32]string{1: "error 0, 1 batches, committed 0 to 1"}},
		"records deleted": {func(w *fixture) { w.trim(1) }, map[int32]string{1: "error 0, 0 batches, committed 1 to 1"}},
		"leader changed":  {func(w *fixture) { w.elect(1, other) }, map[int32]string{1: "error 6, 0 batches, committed -1 to -1"}},
		"new witness":     {func(w *fixture) { w.replicas.Unpark(faultscore.Link{Peer: other, Direction: faultscore.Inbound}) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w, f := parkingFixture(t)
			f.name(1, 1) // the leader reads a listed partition first, and then finds it idle again
			summary := make(chan map[int32]string)
			go func() { summary <- f.fetch(0) }()
			<-w.faults.parked
			c.event(w)
			if got := <-summary; !maps.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestFetchIsNotParkedWhileTheFollowerHasSomethingToLearn(t *testing.T) {
	w, f := parkingFixture(t)
	g := w.follow(third, 15, 3)
	w.add(2)
	f.name(0, 0) // an idle partition in the same request
	if got, want := f.fetch(0), map[int32]string{2: "error 0, 1 batches, committed 0 to 0"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := f.fetch(0); len(got) > 0 {
		t.Errorf("got %v before the record is committed, want nothing", got)
	}
	settle(g)
	if got, want := f.fetch(0), map[int32]string{2: "error 0, 0 batches, committed 0 to 1"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(w.faults.parked) > 0 {
		t.Error("a fetch was parked")
	}
}

func TestLeaderAllowsParkingOnlyAfterAnEmptyResponse(t *testing.T) {
	w, _ := parkingFixture(t)
	for _, c := range []struct {
		follower  kafka.BrokerID
		partition int32
		want      time.Duration
	}{{other, 0, 15 * time.Second}, {other, 1, 0}, {third, 0, 0}} {
		f := w.follow(c.follower, 15, 0)
		f.name(c.partition, 0)
		f.req.Topics = []kmsg.FetchRequestTopic{{TopicID: topicID("a"), Partitions: f.named}}
		if got := protocol.AllowedParking(send[*kmsg.FetchResponse](w, 15, f.req)); got != c.want {
			t.Errorf("broker %d, partition %d: the leader allows parking for %v, want %v", c.follower, c.partition, got, c.want)
		}
	}
}

func TestRecalledFetchKeepsItsConnectionAndSession(t *testing.T) {
	w, f := parkingFixture(t)
	address := netip.MustParseAddrPort(w.listen("CLIENTS"))
	conn, err := link.Open(t.Context(), kafka.Endpoint{Host: address.Addr().String(), Port: address.Port()},
		link.Options{Dial: link.Plaintext, MaxResponse: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	f.req.MaxWaitMillis, f.req.Topics = int32(time.Minute.Milliseconds()), nil
	for range 3 {
		recalled, recall := context.WithCancel(t.Context())
		go func() { <-w.faults.parked; recall() }()
		resp, err := conn.DoInterruptible(t.Context(), recalled, f.req)
		if err != nil {
			t.Fatal(err)
		}
		if r := resp.(*kmsg.FetchResponse); r.ErrorCode != 0 || r.SessionID != f.req.SessionID || recalled.Err() == nil {
			t.Fatalf("got error %d in session %d, want session %d to continue after the recall", r.ErrorCode, r.SessionID, f.req.SessionID)
		}
		f.req.SessionEpoch++
	}

	f.req.UnknownTags = kmsg.Tags{} // A fetch without a parking offer can be recalled too.
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	recalled, recall := context.WithCancel(ctx)
	recall()
	if _, err := conn.DoInterruptible(ctx, recalled, f.req); err != nil {
		t.Fatal(err)
	}
}
