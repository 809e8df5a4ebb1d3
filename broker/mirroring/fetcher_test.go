package mirroring

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/mirroring/core"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

func TestOnlyNewRoutesEndABackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, routes := &fetcher{routes: loop.NewMailbox[[]*route]()}, []*route{{partition: new(partition)}}
		for _, want := range []time.Duration{0, time.Second} {
			start := time.Now()
			f.routes.Put(routes)
			if f.sleep(t.Context(), time.Second); time.Since(start) != want {
				t.Errorf("slept for %v, want %v", time.Since(start), want)
			}
		}
	})
}

func TestStoppedRouterCannotReroute(t *testing.T) {
	p, current := newPartition(nil, assignment{}, mirror.Partition{}, nil, nil), new(route)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	p.reroute(t.Context(), current, nil)
	if p.reroute(stopped, nil, errors.New("expired credentials")); p.route != current || p.progress.load().err != nil {
		t.Errorf("route %v and error %v, want the route of the new router", p.route, p.progress.load().err)
	}
}

func TestTimeoutCountsAsFailureTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPartition(&Config{Unconfirmed: func() bool { return true }}, assignment{phase: mirror.Mirroring}, mirror.Partition{}, nil, nil)
		f, r := &fetcher{router: new(router)}, &route{partition: p}
		p.route, p.lastBatchRead = r, true
		f.assign([]*route{r})
		f.recover(context.DeadlineExceeded, 30*time.Second)
		if s := p.progress.load().status(p.assignment, nil, time.Now()); s.State != mirror.StateRetrying || s.ErrorMs != 30_000 {
			t.Errorf("status %+v, want a failure since 30 s", s)
		}
	})
}

// Apache Kafka can exceed the limit of a fetch without any oversized batch.
func TestOversizedResponseFirstLowersTheLimit(t *testing.T) {
	f, r := new(fetcher), &route{partition: new(partition)}
	f.assign([]*route{r})
	s := f.states[r.partition.name]
	for _, want := range []bool{false, true} {
		f.session.Set(&s.cached, position{Request: core.Request{Kind: core.Fetch}})
		if f.handleOversized(errors.New("too large")); !f.reduced || s.suspect != want {
			t.Errorf("reduced is %v and suspect is %v, want true and %v", f.reduced, s.suspect, want)
		}
	}
}

// A partition with an unapplied response was not left out of it, so it has not caught up.
func TestSweepDoesNotConfirmAnUnappliedPartition(t *testing.T) {
	f, r := new(fetcher), &route{partition: newPartition(nil, assignment{}, mirror.Partition{}, nil, nil)}
	f.assign([]*route{r})
	s := f.states[r.partition.name]
	f.session.Set(&s.cached, position{Request: core.Request{Kind: core.Fetch}})
	r.partition.progress.following, r.partition.progress.sourceEnd, f.respondedAt = true, 0, time.Unix(1000, 0)
	for _, s.received = range []*received{{}, nil} {
		f.sweep(f.respondedAt)
		if caughtUp := !r.partition.progress.load().caughtUpAt.IsZero(); caughtUp != (s.received == nil) {
			t.Errorf("caught up is %t with the unapplied response %v", caughtUp, s.received)
		}
	}
}

// failingFetcher returns a fetcher with an established session of one partition. Each use of the partition's log fails, and is counted.
func failingFetcher() (f *fetcher, s *fetchState, uses *int) {
	uses = new(int)
	cfg := &Config{Unconfirmed: func() bool { return false }, Lookup: func(kafka.TopicPartition) (*replica.Partition, error) {
		*uses++
		return nil, errors.New("the log is offline")
	}}
	p := newPartition(cfg, assignment{}, mirror.Partition{}, nil, nil)
	p.route, p.lastBatchRead = &route{partition: p}, true
	f = &fetcher{router: new(router)}
	f.assign([]*route{p.route})
	s = f.states[p.name]
	f.session.Set(&s.cached, position{Request: core.Request{Kind: core.Fetch}})
	f.fetchRequest(0, 1)
	f.session.Advance(1)
	return f, s, uses
}

func TestResponseFromBeforeAnErrorDoesNotClearIt(t *testing.T) {
	f, s, uses := failingFetcher()
	f.receive(s, new(kmsg.NewFetchResponseTopicPartition()), false)
	f.plan(time.Now())
	if f.applyResponse(); *uses != 1 || s.failures != 1 || s.partition.progress.load().err == nil {
		t.Errorf("%d uses of the log, %d failures and error %v, want only the failed plan", *uses, s.failures, s.partition.progress.load().err)
	}
}

// The backoff can end before the next request, for example during a long prefetch.
func TestPostponedPartitionLeavesTheSessionForOneRequest(t *testing.T) {
	f, s, uses := failingFetcher()
	f.postpone(s)
	later := time.Now().Add(time.Hour)
	f.plan(later)
	f.byName = false
	if req := f.fetchRequest(0, 1).(*kmsg.FetchRequest); *uses != 0 || len(req.ForgottenTopics) != 1 {
		t.Errorf("the partition was planned %d times before a request that forgets %v", *uses, req.ForgottenTopics)
	}
	if f.plan(later); *uses != 1 {
		t.Errorf("the partition was planned %d times after the request, want once", *uses)
	}
}

func TestResponseIsAppliedBeforeRetentionIsDescribed(t *testing.T) {
	f, s, uses := failingFetcher()
	f.router.budget = new(budget)
	f.router.budget.fetchers.Add(1)
	f.receive(s, new(kmsg.NewFetchResponseTopicPartition()), false)
	if idle, err := f.exchange(t.Context()); idle != 0 || err != nil || *uses != 1 || len(f.unapplied) > 0 { // Any request would need a connection.
		t.Errorf("wait %v, error %v and %d uses of the log, want only the response to be applied", idle, err, *uses)
	}
}
