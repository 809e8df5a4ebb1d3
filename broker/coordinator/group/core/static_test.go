package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// Regression tests for bugs reported against static membership. Each test cites the Apache Kafka issue.

// restartStatic crashes the process of a static member and starts a new one.
func (c *mixedGroup) restartStatic(m *testConsumer, topics ...string) *testConsumer {
	m.stopped, m.owned = true, nil
	next := &testConsumer{classic: m.classic, instance: m.instance, topics: topics}
	for i := range c.clients {
		if c.clients[i] == m {
			c.clients[i] = next
		}
	}
	return next
}

// twoStatic returns a group with two static classic consumers of topic t. The first is the leader.
func twoStatic(t *testing.T) (c *mixedGroup, leader, follower *testConsumer) {
	c = newMixedGroup(t, nil)
	c.config.InitialRebalanceDelayMs = 0
	i, j := "i", "j"
	leader = &testConsumer{classic: true, instance: &i, topics: []string{"t"}}
	follower = &testConsumer{classic: true, instance: &j, topics: []string{"t"}}
	for _, m := range []*testConsumer{leader, follower} {
		c.clients = append(c.clients, m)
		if problem := c.converge(); problem != "" {
			t.Fatal(problem)
		}
	}
	return c, leader, follower
}

// TestStaticMemberRejoinsWithNewTopics checks that the new topics are assigned even though the member was only away briefly (KAFKA-12759).
func TestStaticMemberRejoinsWithNewTopics(t *testing.T) {
	c, _, follower := twoStatic(t)
	c.restartStatic(follower, "t", "u")
	if problem := c.converge(); problem != "" {
		t.Error(problem)
	}
	before := len(c.state.Rebalances("g"))
	c.restartStatic(c.clients[1], "u", "t")
	if problem := c.converge(); problem != "" || len(c.state.Rebalances("g")) != before {
		t.Errorf("after rejoining with the same topics in a different order: %s\n%s", problem, c.reasons("g"))
	}
	c.check()
}

// TestPartitionsAddedWhileLeaderIsDown checks that such partitions are assigned when the leader returns (KAFKA-13435).
func TestPartitionsAddedWhileLeaderIsDown(t *testing.T) {
	c, leader, follower := twoStatic(t)
	c.restartStatic(leader, "t")
	c.grow("t", 2)
	follower.subscriptionChanged = false // the follower does not monitor topic metadata
	if problem := c.converge(); problem != "" {
		t.Error(problem)
	}
	c.check()
}

// TestStaticMemberRejoinsFullGroup checks that a static member can replace its previous instance in a full group (KAFKA-20601).
func TestStaticMemberRejoinsFullGroup(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	w.config.MaxSize, w.config.Consumer.MaxSize, w.config.InitialRebalanceDelayMs = 1, 1, 0
	instance := "i"
	join := joinRequest("classic", "")
	join.InstanceID = &instance
	w.request("client", join)
	w.advance(0)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.InstanceID, sync.Generation = "classic", w.responses[0].Response.(*kmsg.JoinGroupResponse).MemberID, &instance, 1
	w.roundTrip(sync)
	if a := w.roundTrip(join).(*kmsg.JoinGroupResponse); a.ErrorCode != 0 {
		t.Errorf("classic static member rejoins: got %v, want no error", errcode.Code(a.ErrorCode))
	}
	other := "j"
	join.InstanceID = &other
	if a := w.roundTrip(join).(*kmsg.JoinGroupResponse); errcode.Code(a.ErrorCode) != errcode.GroupMaxSizeReached {
		t.Errorf("different instance joins: got %v, want GROUP_MAX_SIZE_REACHED", errcode.Code(a.ErrorCode))
	}
	for _, q := range []*kmsg.ConsumerGroupHeartbeatRequest{consumerHeartbeat("a", 0), consumerHeartbeat("a", -2), consumerHeartbeat("b", 0)} {
		q.InstanceID = &instance
		w.heartbeat(q)
	}
	w.check()
}

// TestReleasedInstanceIDIsReusable checks that another member can use a released instance ID (KAFKA-20747).
func TestReleasedInstanceIDIsReusable(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	first, second := "i", "j"
	for _, c := range []struct {
		member   string
		instance *string
	}{{"a", &first}, {"a", &second}, {"b", &first}} {
		q := consumerHeartbeat(c.member, 0)
		q.InstanceID = c.instance
		w.heartbeat(q)
	}
	for i, m := range w.state.DescribeConsumers(&w.config, "g").Members {
		if want := []string{second, first}[i]; kind.Text(m.InstanceID) != want {
			t.Errorf("member %s has instance ID %s, want %s", m.MemberID, kind.Text(m.InstanceID), want)
		}
	}
	w.check()
}
