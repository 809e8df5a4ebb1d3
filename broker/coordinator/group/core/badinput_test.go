package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// expectRejected sends a heartbeat and checks that it is rejected without changing any state.
func (w *harness) expectRejected(what string, want errcode.Code, q *kmsg.ConsumerGroupHeartbeatRequest) {
	w.t.Helper()
	before, written := w.state.describe(nil), len(w.log)
	a := w.roundTrip(q).(*kmsg.ConsumerGroupHeartbeatResponse)
	if got := errcode.Code(a.ErrorCode); got != want || a.ErrorMessage == nil {
		w.t.Errorf("%s: got %v %v, want %v with a message", what, got, a.ErrorMessage, want)
	}
	if w.state.describe(nil) != before || len(w.log) != written {
		w.t.Errorf("%s: rejected heartbeat changed the group", what)
	}
}

// TestUnexpectedMemberEpochIsFenced checks that a member with an unexpected epoch must rejoin, unless it only missed the last response.
func TestUnexpectedMemberEpochIsFenced(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Consumer.AssignmentMs = 0
	first, _ := w.heartbeat(consumerHeartbeat("m", 0))
	c.grow("t", 1)
	now, _ := w.heartbeat(consumerHeartbeat("m", first.MemberEpoch))
	if now.MemberEpoch <= first.MemberEpoch {
		t.Fatalf("got epoch %d, want more than %d", now.MemberEpoch, first.MemberEpoch)
	}
	owns := func(epoch int32, partitions ...int32) *kmsg.ConsumerGroupHeartbeatRequest {
		q := consumerHeartbeat("m", epoch)
		q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: c.image.TopicByName("t").ID, Partitions: partitions}}
		return q
	}
	w.expectRejected("next epoch", errcode.FencedMemberEpoch, consumerHeartbeat("m", now.MemberEpoch+1))
	w.expectRejected("maximum epoch", errcode.FencedMemberEpoch, consumerHeartbeat("m", 1<<31-1))
	w.expectRejected("previous epoch without owned partitions", errcode.FencedMemberEpoch, consumerHeartbeat("m", first.MemberEpoch))
	w.expectRejected("previous epoch with a partition that was never assigned", errcode.FencedMemberEpoch, owns(first.MemberEpoch, 0, 99))
	w.expectRejected("much older epoch", errcode.FencedMemberEpoch, owns(first.MemberEpoch-1, 0))
	w.expectRejected("unknown member", errcode.UnknownMemberID, consumerHeartbeat("x", now.MemberEpoch))
	if a, _ := w.heartbeat(owns(first.MemberEpoch, 0, 1, 2, 3)); a.MemberEpoch != now.MemberEpoch {
		t.Errorf("member that missed a response got epoch %d, want %d", a.MemberEpoch, now.MemberEpoch)
	}
	w.check()
}

// TestDuplicateInstanceID checks that the first member keeps its instance ID until it releases the ID, and is fenced after that.
func TestDuplicateInstanceID(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	instance := "i"
	as := func(member string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
		q := consumerHeartbeat(member, epoch)
		q.InstanceID = &instance
		return q
	}
	first, had := w.heartbeat(as("first", 0))
	w.expectRejected("second process joins", errcode.UnreleasedInstanceID, as("second", 0))
	w.expectRejected("second process sends a heartbeat without joining", errcode.FencedInstanceID, as("second", first.MemberEpoch))
	w.expectRejected("second process leaves on behalf of the first", errcode.FencedInstanceID, as("second", -1))
	w.heartbeat(as("first", -2))
	if _, has := w.heartbeat(as("second", 0)); has != had {
		t.Errorf("restarted process got %d partitions, want %d", has, had)
	}
	w.expectRejected("first process after it was replaced", errcode.FencedInstanceID, as("first", first.MemberEpoch))
	if n := len(w.state.DescribeConsumers(&w.config, "g").Members); n != 1 {
		t.Errorf("got %d members, want 1", n)
	}
	w.check()
}

// TestCostlyExpressions checks that expensive regular expressions are rejected before any record is written. A rejected first heartbeat must not
// create the group.
func TestCostlyExpressions(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	by := func(member, e string) *kmsg.ConsumerGroupHeartbeatRequest {
		q := consumerHeartbeat(member, 0)
		q.SubscribedTopicNames, q.SubscribedTopicRegex = nil, &e
		return q
	}
	costly := strings.Repeat("(a{1000})", 40)
	w.expectRejected("new group", errcode.InvalidRegularExpression, by("m", costly))
	if found := w.state.List(nil, nil); len(found) != 0 {
		t.Errorf("rejected heartbeat created a group: %+v", found)
	}
	for n := range 100 {
		w.heartbeat(by(fmt.Sprint("m", n), fmt.Sprintf("t%d.*", n)))
	}
	w.expectRejected("group with members", errcode.InvalidRegularExpression, by("m", costly))
	w.expectRejected("one expression over the group's limit", errcode.InvalidRegularExpression, by("m", "another"))
	w.heartbeat(by("m", "t7.*")) // another member already uses this expression
	w.check()
}

// replaceTopic deletes a topic. If recreate is set, it then creates a new topic with the same name.
func (c *mixedGroup) replaceTopic(name string, recreate bool) {
	c.t.Helper()
	change := func(records ...record.Record) {
		d := image.NewDelta(c.image)
		for _, r := range records {
			if err := d.Replay(r); err != nil {
				c.t.Fatal(err)
			}
		}
		next := d.Apply(image.Position{Offset: c.image.At().Offset + 1})
		c.config.Topics, c.image = c.config.Topics.Next(d.Changes(next)), next
	}
	if old := c.image.TopicByName(name); old != nil {
		change(&record.RemoveTopicRecord{TopicID: old.ID})
	}
	if recreate {
		id := kafka.TopicID{0: 2, 1: name[0]}
		p := record.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Leader, p.Replicas, p.ISR = id, 0, 1, []kafka.BrokerID{1}, []kafka.BrokerID{1}
		change(&record.TopicRecord{Name: name, TopicID: id}, p)
	}
}

// TestTopicRecreatedWithNewID checks that members give up the partitions of a deleted topic and are assigned the new topic, even if they sent no
// heartbeat between the two changes.
func TestTopicRecreatedWithNewID(t *testing.T) {
	for _, seen := range []bool{true, false} {
		c := newMixedGroup(t, nil)
		w := c.harness
		w.config.Consumer.AssignmentMs = 0
		a, _ := w.heartbeat(consumerHeartbeat("m", 0))
		old := a.Assignment.Topics[0]
		owns := []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: old.TopicID, Partitions: old.Partitions}}
		beat := func() {
			t.Helper()
			q := consumerHeartbeat("m", a.MemberEpoch)
			q.Topics = owns
			if a, _ = w.heartbeat(q); a.Assignment != nil {
				owns = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				for _, has := range a.Assignment.Topics {
					owns = append(owns, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: has.TopicID, Partitions: has.Partitions})
				}
			}
		}
		if seen {
			c.replaceTopic("t", false)
			beat()
			beat()
			if len(owns) != 0 {
				t.Errorf("member still owns %+v after the topic was deleted", owns)
			}
		}
		c.replaceTopic("t", true)
		for range 3 {
			beat()
		}
		if now := c.image.TopicByName("t").ID; len(owns) != 1 || owns[0].TopicID != now || len(owns[0].Partitions) != 1 {
			t.Errorf("seen %v: member owns %+v, want one partition of the new topic %v", seen, owns, now)
		}
		if d := w.state.DescribeConsumers(&w.config, "g"); d.State != "Stable" {
			t.Errorf("seen %v: group is %s, want Stable", seen, d.State)
		}
		w.check()
	}
}

// TestStreamsSourceTopicRecreated checks that tasks are revoked while a source topic is missing and are assigned again when it is recreated.
func TestStreamsSourceTopicRecreated(t *testing.T) {
	c := newMixedGroup(t, nil)
	w := c.harness
	w.config.Streams.AssignmentMs, w.config.Streams.InitialDelayMs = 0, 0
	epoch, tasks := int32(0), []kmsg.TaskIDs{}
	beat := func() {
		t.Helper()
		q := streamsHeartbeat("g", "m", epoch)
		if q.ActiveTasks = tasks; epoch == 0 {
			q.Topology.Subtopologies[0].SourceTopics = []string{"t"}
		}
		a := w.roundTrip(q).(*streams.Response)
		if a.ErrorCode != 0 {
			t.Fatal(errcode.Code(a.ErrorCode), *a.ErrorMessage)
		}
		if epoch = a.MemberEpoch; a.ActiveTasks != nil {
			tasks = a.ActiveTasks
		}
	}
	is := func(what, state string, n int) {
		t.Helper()
		for range 3 {
			beat()
		}
		has := 0
		for _, ids := range tasks {
			has += len(ids.Partitions)
		}
		if d := w.state.DescribeStreams("g", false); d.State != state || has != n {
			t.Errorf("%s: group is %s with %d tasks, want %s with %d", what, d.State, has, state, n)
		}
	}
	is("first", "Stable", 4)
	c.replaceTopic("t", false)
	is("without the topic", streams.NotReady, 0)
	c.replaceTopic("t", true)
	is("with the recreated topic", "Stable", 1)
	w.check()
}
