package handler

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/fair"
	"kvorum/protocol/errcode"
)

var firstOwner, secondOwner = fair.OwnerOf("first", netip.Addr{}), fair.OwnerOf("second", netip.Addr{})

// initialFetch returns a Fetch for n partitions that requests a new session.
func initialFetch(n int, replica int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.SessionEpoch, req.ReplicaID = 12, 0, replica
	t := kmsg.NewFetchRequestTopic()
	t.Topic = "a"
	for i := range n {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = int32(i)
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// TestSessionEviction checks which session keeps the slot when the cache is full (FetchSessionCache.tryEvict).
func TestSessionEviction(t *testing.T) {
	const later = sessionStaleMs + 1
	for _, c := range []struct {
		name     string
		existing *kmsg.FetchRequest
		usedMs   int64 // when the existing session was last used
		fresh    *kmsg.FetchRequest
		nowMs    int64
		evicted  bool
	}{
		{"recent session is kept", initialFetch(1, -1), 0, initialFetch(9, -1), 1, false},
		{"follower evicts a consumer immediately", initialFetch(9, -1), 0, initialFetch(1, 5), 1, true},
		{"consumer does not evict a follower", initialFetch(1, 5), later, initialFetch(9, -1), later, false},
		{"stale session is evicted", initialFetch(9, -1), 0, initialFetch(1, -1), later, true},
		{"old active session is evicted for a larger one", initialFetch(2, -1), later, initialFetch(3, -1), later, true},
		{"old active session is kept for a smaller one", initialFetch(2, -1), later, initialFetch(1, -1), later, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSessions(1, time.Minute)
			first, _ := s.begin(c.existing, firstOwner, c.existing.ReplicaID >= 0, 0)
			first.session.lastUsedMs = c.usedMs
			second, code := s.begin(c.fresh, firstOwner, c.fresh.ReplicaID >= 0, c.nowMs)
			if code != errcode.None || (second.session != nil) != c.evicted || s.len() != 1 {
				t.Errorf("new session created: %v, error %v", second.session != nil, code)
			}
			if (s.find(first.session.id) == nil) != c.evicted {
				t.Errorf("first session exists: %v", s.find(first.session.id) != nil)
			}
		})
	}
}

// The total number of partitions in consumer sessions stays within the limit and is counted correctly.
func TestSessionPartitionsAreBounded(t *testing.T) {
	s := newSessions(10, time.Minute)
	var first fetchContext
	for i := range 10 {
		ctx, _ := s.begin(initialFetch(60_000, -1), firstOwner, false, int64(i))
		if i == 0 {
			first = ctx
		}
		if wants := i < maxSessionPartitions/60_000; (ctx.session != nil) != wants || len(ctx.parts) != 60_000 {
			t.Fatalf("session %d: created %v", i, ctx.session != nil)
		}
	}
	grow := initialFetch(100_000, -1)
	grow.SessionID, grow.SessionEpoch = first.session.id, 1
	ctx, code := s.begin(grow, firstOwner, false, 11)
	if code != errcode.None || ctx.session != nil || len(ctx.parts) != 100_000 {
		t.Errorf("session that grows beyond the limit: kept %v, error %v", ctx.session != nil, code)
	}
	held := 0
	for _, e := range s.byID {
		held += len(e.parts)
	}
	if held != s.partitions.Used() || held > maxSessionPartitions {
		t.Errorf("sessions hold %d partitions, counted %d", held, s.partitions.Used())
	}
}

// Followers get sessions of any size, even if consumers have exhausted the partition limit.
func TestFollowersAreExemptFromSessionPartitionLimit(t *testing.T) {
	s := newSessions(10, time.Minute)
	if ctx, _ := s.begin(initialFetch(maxSessionPartitions, -1), firstOwner, false, 0); ctx.session == nil {
		t.Fatal("the first consumer got no session")
	}
	if ctx, _ := s.begin(initialFetch(1, -1), firstOwner, false, 0); ctx.session != nil {
		t.Fatal("a second consumer got a session beyond the limit")
	}
	ctx, _ := s.begin(initialFetch(1, 5), firstOwner, true, 0)
	if ctx.session == nil {
		t.Fatal("the follower got no session")
	}
	grow := initialFetch(maxSessionPartitions, 5)
	grow.SessionID, grow.SessionEpoch = ctx.session.id, 1
	if ctx, code := s.begin(grow, firstOwner, true, 1); code != errcode.None || ctx.session == nil {
		t.Fatalf("the follower lost its session after adding partitions: %v", code)
	}
	s.remove(ctx.session.id)
	if s.partitions.Used() != maxSessionPartitions {
		t.Errorf("got %d counted partitions, want maxSessionPartitions", s.partitions.Used())
	}
}

func TestPrincipalsShareTheFetchSessionSlots(t *testing.T) {
	const later = sessionStaleMs + 1
	s := newSessions(5, time.Minute)
	follower, _ := s.begin(initialFetch(1, 5), firstOwner, true, 0)
	for i, c := range []struct {
		owner               fair.Owner
		nowMs               int64
		size, first, second int
	}{{firstOwner, 0, 2, 4, 0}, {secondOwner, 0, 1, 2, 2}, {firstOwner, later, 3, 2, 2}} {
		for _, e := range s.byID {
			e.lastUsedMs = c.nowMs
		}
		for range 10 {
			s.begin(initialFetch(c.size, -1), c.owner, false, c.nowMs)
		}
		if a, b := s.slots.Held(firstOwner), s.slots.Held(secondOwner); a != c.first || b != c.second || s.len() != 5 || s.find(follower.session.id) == nil {
			t.Fatalf("step %d: the consumers have %d and %d of %d sessions", i, a, b, s.len())
		}
	}
}

func TestFetchSessionPartitionsAreReclaimed(t *testing.T) {
	for owner, nowMs := range map[fair.Owner]int64{secondOwner: 0, firstOwner: sessionStaleMs + 1} {
		s := newSessions(10, time.Minute)
		large, _ := s.begin(initialFetch(maxSessionPartitions, -1), firstOwner, false, 0)
		if small, _ := s.begin(initialFetch(1, -1), owner, false, nowMs); small.session == nil || s.find(large.session.id) != nil {
			t.Errorf("the %v owner did not replace the large session after %d ms", owner, nowMs)
		}
	}
}

func TestGrowingFetchSessionReplacesAStaleOne(t *testing.T) {
	s := newSessions(10, time.Minute)
	stale, _ := s.begin(initialFetch(maxSessionPartitions-1, -1), firstOwner, false, 0)
	live, _ := s.begin(initialFetch(1, -1), firstOwner, false, 0)
	grow := initialFetch(2, -1)
	grow.SessionID, grow.SessionEpoch = live.session.id, 1
	if grown, code := s.begin(grow, firstOwner, false, sessionStaleMs+1); code != errcode.None || grown.session == nil || s.find(stale.session.id) != nil {
		t.Errorf("the growing session did not replace the stale one: %v", code)
	}
}

func TestFetchSessionsRetainNoUnchargedMemory(t *testing.T) {
	s := newSessions(10, time.Minute)
	ctx, _ := s.begin(initialFetch(1, -1), firstOwner, false, 0)
	req := initialFetch(3, -1)
	req.SessionID, req.SessionEpoch = ctx.session.id, 1
	req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "a", Partitions: []int32{1, 2}}}
	if s.begin(req, firstOwner, false, 0); s.partitions.Used() != 3 {
		t.Errorf("a session that has held 3 partitions is charged for %d", s.partitions.Used())
	}
	req.Topics[0].Topic = strings.Repeat("t", 250)
	for _, req.SessionEpoch = range []int32{2, initialEpoch} {
		if ctx, code := s.begin(req, firstOwner, false, 0); code != errcode.None || len(ctx.parts) < 3 || s.len() != 0 {
			t.Errorf("epoch %d with an overlong name: %v, %d partitions to read, %d sessions", req.SessionEpoch, code, len(ctx.parts), s.len())
		}
	}
}

func BenchmarkIncrementalFetch(b *testing.B) {
	for _, n := range []int{1, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := newSessions(1, time.Minute)
			ctx, _ := s.begin(initialFetch(n, -1), firstOwner, false, 0)
			req := kmsg.NewPtrFetchRequest()
			req.Version, req.SessionID = 12, ctx.session.id
			b.ReportAllocs()
			for i := range b.N {
				req.SessionEpoch = int32(i + 1)
				if _, code := s.begin(req, firstOwner, false, 0); code != errcode.None {
					b.Fatal(code)
				}
			}
		})
	}
}
