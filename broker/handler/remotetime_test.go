package handler

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/listener"
)

// slowGroup is a coordinator that simulates a wait for other group members and reports its duration.
type slowGroup struct {
	Groups
	took chan time.Duration
}

func (g slowGroup) wait() {
	start := time.Now()
	time.Sleep(20 * time.Millisecond)
	g.took <- time.Since(start)
}

func (g slowGroup) JoinGroup(_ context.Context, _ groupcore.Client, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	g.wait()
	return q.ResponseKind().(*kmsg.JoinGroupResponse)
}

func (g slowGroup) OffsetDelete(_ context.Context, _ groupcore.Client, q *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	g.wait()
	return q.ResponseKind().(*kmsg.OffsetDeleteResponse)
}

// TestCoordinatorWaitCountsAsRemoteTime checks that a member is not throttled for waiting for a rebalance. The request_percentage quota counts only
// the time spent in handlers.
func TestCoordinatorWaitCountsAsRemoteTime(t *testing.T) {
	took := make(chan time.Duration, 1)
	w := newFixture(t, func(c *Config) { c.Groups = slowGroup{took: took} })
	served := make(chan listener.Served, 1)
	w.served = func(s listener.Served) { served <- s }
	for _, req := range []kmsg.Request{kmsg.NewPtrJoinGroupRequest(), kmsg.NewPtrOffsetDeleteRequest()} {
		send[kmsg.Response](w, 0, req)
		if s, waited := <-served, <-took; s.Remote < waited {
			t.Errorf("%s: remote time is %v of %v in total, want at least %v", kmsg.NameForKey(req.Key()), s.Remote, s.Handled, waited)
		}
	}
}
