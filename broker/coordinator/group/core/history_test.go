package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/coordinator/group/core/streams"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// reasons formats a group's rebalance history as users see it.
func (w *harness) reasons(id string) string {
	var b strings.Builder
	for _, r := range w.state.Rebalances(id) {
		fmt.Fprintf(&b, "at %d: epoch %d, members %d: %s\n", r.AtMs, r.Epoch, r.Members, r.Reason())
	}
	return b.String()
}

// lastReason returns the reason for the latest rebalance, and checks that the shell was notified exactly once.
func lastReason(t *testing.T, s *State, id string, all ...Effects) string {
	t.Helper()
	notified := 0
	for _, out := range all {
		for _, task := range out.Tasks {
			if r, ok := task.(Rebalanced); ok && r.Group == id {
				notified++
			}
		}
	}
	if notified != 1 {
		t.Errorf("shell was notified of %d rebalances, want 1", notified)
	}
	list := s.Rebalances(id)
	if len(list) == 0 {
		return ""
	}
	return list[len(list)-1].Reason()
}

func TestReasonsOfConsumerGroups(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Consumer.AssignmentMs = 0
	beat := func(member string, epoch int32, change func(*kmsg.ConsumerGroupHeartbeatRequest)) Effects {
		t.Helper()
		q := consumerHeartbeat(member, epoch)
		if change != nil {
			change(q)
		}
		_, out := w.request("billing", q)
		if a := out.Replies[0].Response.(*kmsg.ConsumerGroupHeartbeatResponse); a.ErrorCode != 0 {
			t.Fatalf("%s in epoch %d: %v", member, epoch, errcode.Code(a.ErrorCode))
		}
		return out
	}
	epochOf := func(member string) int32 {
		for _, m := range w.state.DescribeConsumers(&w.config, "g").Members {
			if m.MemberID == member {
				return m.MemberEpoch
			}
		}
		return -1
	}
	byRange := "range"
	for _, c := range []struct {
		what string
		do   func() []Effects
		want string
	}{
		{"first member joins", func() []Effects { return []Effects{beat("m1", 0, nil)} }, "billing at 127.0.0.1 joined"},
		{"topic gains partitions", func() []Effects {
			c.grow("t", 2)
			return []Effects{beat("m1", epochOf("m1"), nil)}
		}, "topics changed: t now has 6 partitions"},
		{"member changes its subscription", func() []Effects {
			return []Effects{beat("m1", epochOf("m1"), func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.SubscribedTopicNames = []string{"t", "u"} })}
		}, "billing at 127.0.0.1 changed its subscription"},
		{"member requests another assignor", func() []Effects {
			return []Effects{beat("m1", epochOf("m1"), func(q *kmsg.ConsumerGroupHeartbeatRequest) { q.ServerAssignor = &byRange })}
		}, "assignor changed: most members request range"},
		{"second member joins", func() []Effects { return []Effects{beat("m2", 0, nil)} }, "billing at 127.0.0.1 joined"},
		{"member does not revoke its partitions", func() []Effects {
			var all []Effects
			for range 8 { // m1 sends heartbeats but never reports its owned partitions
				all = append(append(all, w.advance(9_999)...), beat("m2", epochOf("m2"), nil))
				if epochOf("m1") >= 0 {
					all = append(all, beat("m1", epochOf("m1"), nil))
				}
			}
			return all
		}, "billing at 127.0.0.1 was removed: it did not revoke its partitions within 60000 ms (max.poll.interval.ms)"},
		{"second member stops sending heartbeats", func() []Effects { return w.advance(45_000) },
			"billing at 127.0.0.1 timed out: no heartbeat for 45000 ms"},
		{"third member joins", func() []Effects { return []Effects{beat("m3", 0, nil)} }, "billing at 127.0.0.1 joined"},
		{"third member leaves", func() []Effects { return []Effects{beat("m3", -1, nil)} }, "billing at 127.0.0.1 left"},
	} {
		if got := lastReason(t, w.state, "g", c.do()...); got != c.want {
			t.Fatalf("%s:\n got %q\nwant %q", c.what, got, c.want)
		}
	}
	w.check()
}

// TestEveryRebalanceHasAReason checks that every rebalance has a recorded cause with consumers of both protocols. A coordinator change is never the
// cause unless a failover occurred.
func TestEveryRebalanceHasAReason(t *testing.T) {
	seen := map[rebalancelog.Why]int{}
	rapid.Check(t, func(rt *rapid.T) {
		c := newMixedGroup(t, rt)
		for range rapid.IntRange(1, 20).Draw(rt, "steps") {
			switch rapid.SampledFrom([]string{"join", "join", "leave", "tick", "tick", "resubscribe", "grow"}).Draw(rt, "next") {
			case "join":
				c.addConsumer()
			case "leave":
				c.leave()
			case "tick":
				// Stay below the rebalance timeout. A member that is silent for longer loses its partitions but keeps consuming until it finds out.
				c.tick(rapid.Int64Range(1, 9_000).Draw(rt, "ms"))
			case "resubscribe":
				if m := c.randomConsumer(); m != nil && m.instance == nil {
					m.topics, m.subscriptionChanged = c.subscription(), true
				}
			case "grow":
				c.grow("t", 1)
			}
		}
		for _, r := range c.state.Rebalances("g") {
			for _, cause := range r.Causes {
				seen[cause.Why]++
			}
			if len(r.Causes) == 0 || r.Causes[0].Why == rebalancelog.Coordinator {
				rt.Fatalf("group rebalanced without a cause:\n%s", c.reasons("g"))
			}
		}
	})
	if len(seen) < 3 && !testing.Short() { // With -short, rapid runs too few cases for this coverage.
		t.Errorf("test covered too few causes: %v", seen)
	}
}

func TestReasonsOfStreamsGroups(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Streams.AssignmentMs, w.config.Streams.InitialDelayMs = 0, 0
	epoch := int32(0)
	beat := func() Effects {
		q := streamsHeartbeat("g", "m", epoch)
		if q.Topology != nil {
			q.Topology.Subtopologies[0].SourceTopics = []string{"t"}
		}
		_, out := w.request("app", q)
		a := out.Replies[0].Response.(*streams.Response)
		if a.ErrorCode != 0 {
			t.Fatal(errcode.Code(a.ErrorCode), *a.ErrorMessage)
		}
		epoch = a.MemberEpoch
		return out
	}
	for _, c := range []struct {
		do   func() []Effects
		want string
	}{
		{func() []Effects { return []Effects{beat()} }, "app at 127.0.0.1 joined"},
		{func() []Effects { c.grow("t", 1); return []Effects{beat()} }, "topics changed: t now has 5 partitions"},
		{func() []Effects { w.config.Streams.Standbys = 1; return []Effects{beat()} }, "group configs changed: num.standby.replicas=1"},
		{func() []Effects { return w.advance(45_000) }, "app at 127.0.0.1 timed out: no heartbeat for 45000 ms"},
	} {
		if got := lastReason(t, w.state, "g", c.do()...); got != c.want {
			t.Fatalf("got %q\nwant %q", got, c.want)
		}
	}
}

// TestHistoriesAreEvicted checks that a partition keeps a limited number of histories and none for deleted groups.
func TestHistoriesAreEvicted(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	w.config.Consumer.AssignmentMs = 0
	for n := range maxHistories + 5 {
		w.nowMs++
		q := consumerHeartbeat("m", 0)
		q.Group = fmt.Sprintf("g%04d", n)
		w.roundTrip(q)
	}
	if n := w.state.histories.Len(); n != maxHistories || w.state.Rebalances("g0000") != nil || w.state.Rebalances("g0007") == nil {
		t.Errorf("got %d histories; history of g0000: %v, of g0007: %v", n, w.state.Rebalances("g0000"), w.state.Rebalances("g0007"))
	}
	w.state = w.replayed()
	w.step(logcore.Loaded{})
	if w.state.histories.Len() != 0 {
		t.Error("new coordinator has histories, although they are not persisted")
	}
	q := consumerHeartbeat("n", 0)
	q.Group = "g0001"
	w.roundTrip(q)
	q = consumerHeartbeat("n", -1)
	q.Group = "g0001"
	w.roundTrip(q)
	w.roundTrip(&kmsg.ConsumerGroupHeartbeatRequest{Group: "g0001", MemberID: "m", MemberEpoch: -1})
	w.roundTrip(&kmsg.DeleteGroupsRequest{Groups: []string{"g0001"}})
	if w.state.Rebalances("g0001") == nil {
		t.Fatal("group has no rebalance history")
	}
	w.step(Expire{Limit: 1000})
	if w.state.Rebalances("g0001") != nil {
		t.Error("history of a deleted group was not removed")
	}
}
