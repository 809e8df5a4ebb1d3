package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/protocol/errcode"
)

// Regression tests for bugs reported against other coordinators with the newer group protocols. Each test cites the Apache Kafka issue, if there is
// one.

// TestLoadDuringCompaction covers compaction that runs while a coordinator loads the log. The coordinator then reads the first records as they were
// written, and only the last record of each key after that. The load must be correct even if the group changed its type in between (KAFKA-17306,
// KAFKA-19862, KAFKA-21117).
func TestLoadDuringCompaction(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		c := newMixedGroup(t, rt)
		for range rapid.IntRange(1, 15).Draw(rt, "steps") {
			switch rapid.SampledFrom([]string{"join", "join", "leave", "tick", "tick", "settle"}).Draw(rt, "next") {
			case "join":
				c.addConsumer()
			case "leave":
				c.leave()
			case "tick":
				c.tick(rapid.Int64Range(1, 3000).Draw(rt, "ms"))
			case "settle":
				c.settle()
			}
		}
		last := map[string]int{}
		for i, l := range c.log {
			last[string(l.record.Key)] = i
		}
		rest := c.state.settledGroups()
		want := c.replayed().describe(rest)
		for range 5 {
			read := rapid.IntRange(0, len(c.log)).Draw(rt, "read")
			log := slices.Clone(c.log[:read])
			for i := read; i < len(c.log); i++ {
				if last[string(c.log[i].record.Key)] == i {
					log = append(log, c.log[i])
				}
			}
			if got := fold(t, log).describe(rest); got != want {
				rt.Fatalf("log compacted after reading %d of %d records, got:\n%s\nwant:\n%s", read, len(c.log), got, want)
			}
		}
	})
}

// byExpression subscribes a member to a regular expression and resolves the expression like the shell.
func (c *mixedGroup) byExpression(member string, epoch int32, e string) *kmsg.ConsumerGroupHeartbeatResponse {
	c.t.Helper()
	q := consumerHeartbeat(member, epoch)
	q.SubscribedTopicNames, q.SubscribedTopicRegex = []string{}, &e
	_, out := c.request("client", q)
	for _, task := range out.Tasks {
		if look, ok := task.(consumer.LookUp); ok {
			found := consumer.LookUpResult{Offset: c.config.Topics.Offset(), AtMs: c.nowMs}
			found.Topics = consumer.Match(look, c.config.Topics, func() bool { return false })
			c.step(GroupEvent{Group: "g", Event: found})
		}
	}
	a := out.Replies[0].Response.(*kmsg.ConsumerGroupHeartbeatResponse)
	if a.ErrorCode != 0 {
		c.t.Fatal(errcode.Code(a.ErrorCode))
	}
	return a
}

// TestRemovingRegexTriggersAssignment checks that the group is reassigned when a member removes its regular expression (KAFKA-19899).
func TestRemovingRegexTriggersAssignment(t *testing.T) {
	c := newMixedGroup(t, nil)
	c.config.Consumer.AssignmentMs = 0
	a := c.byExpression("m", 0, "t|u")
	a, n := c.settled("m", a.MemberEpoch)
	if n != 7 {
		t.Fatalf("with the expression: got %d partitions, want 7", n)
	}
	before := a.MemberEpoch
	c.byExpression("m", a.MemberEpoch, "")
	if d := c.state.DescribeConsumers(&c.config, "g"); d.Epoch <= before {
		t.Errorf("group epoch is still %d", d.Epoch)
	}
	if _, n = c.settled("m", before); n > 0 {
		t.Errorf("without a subscription: got %d partitions, want 0", n)
	}
	c.check()
}

// TestClassicMemberInheritsNoExpression covers a classic member that replaces a static member with a regular expression (KAFKA-19720).
func TestClassicMemberInheritsNoExpression(t *testing.T) {
	c := newMixedGroup(t, nil)
	c.config.Consumer.AssignmentMs = 0
	c.byExpression("other", 0, "u") // keeps the group a consumer group
	c.advance(11_000)               // exceeds the minimum interval between expression lookups
	instance, e := "i", "t|u"
	q := consumerHeartbeat("m", 0)
	q.SubscribedTopicNames, q.SubscribedTopicRegex, q.InstanceID = []string{}, &e, &instance
	c.harness.heartbeat(q)
	q = consumerHeartbeat("m", -2)
	q.InstanceID = &instance
	c.harness.heartbeat(q)
	join := joinRequest("g", "")
	join.InstanceID, join.Protocols[0].Metadata = &instance, subscription("t")
	a := c.roundTrip(join).(*kmsg.JoinGroupResponse)
	if a.ErrorCode != 0 {
		t.Fatal(errcode.Code(a.ErrorCode))
	}
	for _, m := range c.state.DescribeConsumers(&c.config, "g").Members {
		if m.MemberID != a.MemberID {
			continue
		}
		if kind.Text(m.SubscribedTopicRegex) != "" || !slices.Equal(m.SubscribedTopics, []string{"t"}) {
			t.Errorf("member subscribes to expression %q and topics %q, want only topic t", kind.Text(m.SubscribedTopicRegex), m.SubscribedTopics)
		}
		for _, p := range m.TargetAssignment.TopicPartitions {
			if p.Topic != "t" {
				t.Errorf("target assignment contains topic %s, want only t", p.Topic)
			}
		}
		return
	}
	t.Errorf("member %s not found", a.MemberID)
}

// settled sends enough heartbeats for the member to finish revoking, and returns the last response. partitions is the size of the last assignment
// received, or -1 if there was none.
func (c *mixedGroup) settled(member string, epoch int32) (a *kmsg.ConsumerGroupHeartbeatResponse, partitions int) {
	c.t.Helper()
	partitions = -1
	for range 3 {
		q := consumerHeartbeat(member, epoch)
		q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		now, n := c.harness.heartbeat(q)
		if a, epoch = now, now.MemberEpoch; n >= 0 {
			partitions = n
		}
	}
	return a, partitions
}

// TestDeletingRegexTopicTriggersAssignment checks that the group is reassigned without waiting for the next lookup (KAFKA-18916).
func TestDeletingRegexTopicTriggersAssignment(t *testing.T) {
	c := newMixedGroup(t, nil)
	c.config.Consumer.AssignmentMs = 0
	a := c.byExpression("m", 0, "t|u")
	a, _ = c.settled("m", a.MemberEpoch)
	c.replaceTopic("t", false)
	if _, n := c.settled("m", a.MemberEpoch); n != 3 {
		t.Errorf("got %d partitions, want the 3 partitions of u", n)
	}
	c.check()
}

// TestRepeatedRequests checks that a lost response causes neither a rebalance nor the loss of membership (twmb/franz-go 889).
func TestRepeatedRequests(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Consumer.AssignmentMs = 0
	first, had := w.heartbeat(consumerHeartbeat("m", 0))
	for range 3 {
		if again, has := w.heartbeat(consumerHeartbeat("m", 0)); again.MemberEpoch != first.MemberEpoch || has != had {
			t.Errorf("repeated join: got epoch %d and %d partitions, want %d and %d", again.MemberEpoch, has, first.MemberEpoch, had)
		}
	}
	if n := len(w.state.Rebalances("g")); n != 1 {
		t.Errorf("got %d rebalances, want 1", n)
	}
	w.heartbeat(consumerHeartbeat("m", -1))
	if a := w.roundTrip(consumerHeartbeat("m", -1)).(*kmsg.ConsumerGroupHeartbeatResponse); errcode.Code(a.ErrorCode) != errcode.UnknownMemberID {
		t.Errorf("second leave: got %v, want UNKNOWN_MEMBER_ID", errcode.Code(a.ErrorCode))
	}
	w.check()
}

// TestFencedStreamsMemberRejoins checks that a fenced member can rejoin regardless of its previous epoch (KAFKA-19233).
func TestFencedStreamsMemberRejoins(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Streams.AssignmentMs, w.config.Streams.InitialDelayMs = 0, 0
	beat := func(epoch int32) *streams.Response {
		q := streamsHeartbeat("g", "m", epoch)
		if epoch == 0 {
			q.Topology.Subtopologies[0].SourceTopics = []string{"t"}
		}
		return w.roundTrip(q).(*streams.Response)
	}
	epoch := beat(0).MemberEpoch
	for range 3 {
		c.grow("t", 1)
		epoch = beat(epoch).MemberEpoch
	}
	if a := beat(epoch + 5); errcode.Code(a.ErrorCode) != errcode.FencedMemberEpoch {
		t.Fatalf("future epoch: got %v, want FENCED_MEMBER_EPOCH", errcode.Code(a.ErrorCode))
	}
	if a := beat(0); a.ErrorCode != 0 || a.MemberEpoch != epoch || len(a.ActiveTasks) != 1 || len(a.ActiveTasks[0].Partitions) != 7 {
		t.Errorf("rejoin returned %v with epoch %d and tasks %v", errcode.Code(a.ErrorCode), a.MemberEpoch, a.ActiveTasks)
	}
	w.check()
}

// TestCommitWithEarlierEpoch checks that a member may commit with an earlier epoch for partitions that it already owned at that epoch, but not for
// partitions that were assigned later (KAFKA-20066).
func TestCommitWithEarlierEpoch(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Consumer.AssignmentMs = 0
	first, _ := w.heartbeat(consumerHeartbeat("m", 0))
	c.grow("t", 1)
	now, _ := w.heartbeat(consumerHeartbeat("m", first.MemberEpoch))
	if now.MemberEpoch == first.MemberEpoch {
		t.Fatal("member epoch did not increase")
	}
	for _, c := range []struct {
		epoch, partition int32
		want             errcode.Code
	}{
		{now.MemberEpoch, 0, errcode.None}, {first.MemberEpoch, 0, errcode.None}, {first.MemberEpoch, 4, errcode.StaleMemberEpoch},
		{now.MemberEpoch + 1, 0, errcode.StaleMemberEpoch},
	} {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Version, q.Group, q.MemberID, q.Generation = 9, "g", "m", c.epoch
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = c.partition, 5
		q.Topics = []kmsg.OffsetCommitRequestTopic{{
			Topic: "t", TopicID: w.config.Topics.Named("t").ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p},
		}}
		a := w.roundTrip(q).(*kmsg.OffsetCommitResponse)
		if got := errcode.Code(a.Topics[0].Partitions[0].ErrorCode); got != c.want {
			t.Errorf("%s: got %v, want %v", fmt.Sprintf("partition %d in epoch %d", c.partition, c.epoch), got, c.want)
		}
	}
	w.check()
}
