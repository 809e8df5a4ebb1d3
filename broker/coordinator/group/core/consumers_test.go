package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// consumerHeartbeat returns the heartbeat of a member that subscribes to topic t.
func consumerHeartbeat(member string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", member, epoch
	if epoch == 0 {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames, q.Topics = 60_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return q
}

// heartbeat sends q and returns the response and the number of assigned partitions, or -1 if the response has no assignment.
func (w *harness) heartbeat(q *kmsg.ConsumerGroupHeartbeatRequest) (a *kmsg.ConsumerGroupHeartbeatResponse, partitions int) {
	w.t.Helper()
	a = w.roundTrip(q).(*kmsg.ConsumerGroupHeartbeatResponse)
	if a.ErrorCode != 0 {
		w.t.Fatalf("%s in epoch %d: %v: %s", q.MemberID, q.MemberEpoch, errcode.Code(a.ErrorCode), kind.Text(a.ErrorMessage))
	}
	if a.Assignment == nil {
		return a, -1
	}
	for _, t := range a.Assignment.Topics {
		partitions += len(t.Partitions)
	}
	return a, partitions
}

// An application that restarts immediately gets its partitions immediately. The minimum interval between assignments applies only to groups that have
// members.
func TestRestartedConsumerIsAssignedImmediately(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	a, n := w.heartbeat(consumerHeartbeat("first", 0))
	if n != 4 {
		t.Fatalf("first member got %d partitions, want 4", n)
	}
	w.heartbeat(consumerHeartbeat("first", -1))
	d := w.state.DescribeConsumers(&w.config, "g")
	if d.State != "Empty" || d.Epoch != a.MemberEpoch+1 || d.AssignmentEpoch != d.Epoch {
		t.Errorf("unexpected description of the empty group: %+v", d)
	}
	if _, n := w.heartbeat(consumerHeartbeat("second", 0)); n != 4 {
		t.Errorf("second member got %d partitions, want 4", n)
	}
	w.check()
}

// If a static member rejoins with a different assignor, the group is reassigned with that assignor.
func TestStaticMemberRejoinsWithNewAssignor(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	instance, uniform, byRange := "i", "uniform", "range"
	q := consumerHeartbeat("first", 0)
	q.InstanceID, q.ServerAssignor = &instance, &uniform
	before, _ := w.heartbeat(q)
	q = consumerHeartbeat("first", -2)
	q.InstanceID = &instance
	w.heartbeat(q)
	w.advance(int64(w.config.Consumer.AssignmentMs))
	q = consumerHeartbeat("second", 0)
	q.InstanceID, q.ServerAssignor = &instance, &byRange
	after, n := w.heartbeat(q)
	if d := w.state.DescribeConsumers(&w.config, "g"); after.MemberEpoch != before.MemberEpoch+1 || d.AssignorName != byRange || n != 4 {
		t.Errorf("got epoch %d after %d, %d partitions and assignor %s; want the next epoch, 4 and range", after.MemberEpoch, before.MemberEpoch, n, d.AssignorName)
	}
	w.check()
}

// A rebalance is counted when it starts, under the type of its group.
func TestRebalancesOfConsumersAreCounted(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	epoch := int32(0)
	for _, want := range []Counters{{ConsumerRebalances: 1}, {}} {
		_, out := w.request("client", consumerHeartbeat("m", epoch))
		if out.Counters != want {
			t.Errorf("epoch %d: got counters %+v, want %+v", epoch, out.Counters, want)
		}
		epoch = out.Replies[0].Response.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	}
}

// A target assignment may span several batches. Wherever the log ends, a new coordinator accepts the repeated join and computes a complete assignment.
func TestTargetAssignmentMayBeSplit(t *testing.T) {
	const members = 20
	w := newMixedGroup(t, nil).harness
	w.heartbeat(consumerHeartbeat("first", 0))
	for n := range members {
		if _, out := w.request("client", consumerHeartbeat(fmt.Sprint("m", n), 0)); out.Splittable {
			t.Fatalf("member %d: %d records are marked splittable, want an atomic batch", n, len(out.Records))
		}
	}
	w.advance(int64(w.config.Consumer.AssignmentMs))
	last := consumerHeartbeat("last", 0)
	last.InstanceID = new("static")
	before := len(w.log)
	_, out := w.request("client", last)
	if !out.Splittable || len(out.Records) < members || out.AtomicPrefix != 2 {
		t.Fatalf("got %d records with Splittable=%v and an atomic prefix of %d, want at least %d splittable records after the member and the group epoch",
			len(out.Records), out.Splittable, out.AtomicPrefix, members)
	}
	whole := w.log
	for appended := out.AtomicPrefix; appended < len(out.Records); appended++ {
		w.log = slices.Clone(whole[:before+appended])
		w.state = w.replayed()
		// The last two records are the assignment epoch and the new member's current assignment.
		if d := w.state.DescribeConsumers(&w.config, "g"); appended < len(out.Records)-1 && d.Epoch <= d.AssignmentEpoch {
			t.Errorf("after %d records: assignment epoch %d is not behind group epoch %d", appended, d.AssignmentEpoch, d.Epoch)
		}
		w.heartbeat(last)
		var partitions []int32
		d := w.state.DescribeConsumers(&w.config, "g")
		for _, m := range d.Members {
			for _, topic := range m.TargetAssignment.TopicPartitions {
				partitions = append(partitions, topic.Partitions...)
			}
		}
		if slices.Sort(partitions); d.Epoch != d.AssignmentEpoch || !slices.Equal(partitions, []int32{0, 1, 2, 3}) {
			t.Errorf("after %d records: got partitions %v at assignment epoch %d and group epoch %d, want 0 to 3 and equal epochs",
				appended, partitions, d.AssignmentEpoch, d.Epoch)
		}
	}
}

// The conversion of a classic group stays in one batch, but the assignment that follows it may be split.
func TestConversionIsAtomic(t *testing.T) {
	c := newMixedGroup(t, nil)
	classic := &testConsumer{classic: true, topics: []string{"t"}}
	c.clients = append(c.clients, classic)
	for range 10 {
		c.tick(1000)
	}
	if len(classic.owned) != 4 {
		t.Fatalf("the classic member owns %v, want 4 partitions", classic.owned)
	}
	before := len(c.log)
	_, out := c.request("client", consumerHeartbeat("modern", 0))
	c.log = c.log[:before+out.AtomicPrefix]
	if d := c.replayed().DescribeConsumers(&c.config, "g"); !out.Splittable || len(d.Members) != 2 || d.Epoch <= d.AssignmentEpoch {
		t.Errorf("got Splittable=%v and, from the atomic prefix, %+v; want a consumer group of two members that needs an assignment", out.Splittable, d)
	}
}

// A coordinator whose clock is behind the previous coordinator's clock still computes an assignment.
func TestPreviousCoordinatorClockWasAhead(t *testing.T) {
	w := newMixedGroup(t, nil).harness
	w.aheadMs = 365 * 24 * 3_600_000
	w.heartbeat(consumerHeartbeat("first", 0))
	w.aheadMs = 0
	w.state = w.replayed()
	a, _ := w.heartbeat(consumerHeartbeat("second", 0))
	if d := w.state.DescribeConsumers(&w.config, "g"); d.AssignmentEpoch != d.Epoch || a.MemberEpoch != d.Epoch {
		t.Errorf("got member epoch %d, group epoch %d and assignment epoch %d; want all equal", a.MemberEpoch, d.Epoch, d.AssignmentEpoch)
	}
	w.check()
}

// If 10,000 consumers join at the same time, each has a partition by its fourth heartbeat. The number of target assignments depends on elapsed time,
// not on the number of members.
func TestTenThousandConsumersJoinConcurrently(t *testing.T) {
	const members, rounds = 10_000, 4
	c := newMixedGroup(t, nil)
	c.grow("t", members-4)
	epochs, has := make([]int32, members), make([][]kmsg.ConsumerGroupHeartbeatRequestTopic, members)
	for range rounds {
		for i := range members {
			q := consumerHeartbeat(fmt.Sprint("member-", i), epochs[i])
			if epochs[i] != 0 {
				q.Topics = has[i]
			}
			a, _ := c.harness.heartbeat(q)
			epochs[i] = a.MemberEpoch
			if a.Assignment != nil {
				has[i] = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
				for _, topic := range a.Assignment.Topics {
					has[i] = append(has[i], kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.TopicID, Partitions: topic.Partitions})
				}
			}
		}
		c.nowMs += int64(c.config.Consumer.Heartbeat.MaxMs)
	}
	for i, topics := range has {
		if len(topics) != 1 || len(topics[0].Partitions) != 1 {
			t.Fatalf("member %d of %d at epoch %d owns %v, want one partition", i, members, epochs[i], topics)
		}
	}
	targets := 0
	for _, l := range c.log {
		if k, err := kind.ReadKey(l.record.Key); err == nil && k.Type == 6 { // ConsumerGroupTargetAssignmentMetadata
			targets++
		}
	}
	if targets > rounds {
		t.Errorf("target assignment was computed %d times in %d heartbeat rounds", targets, rounds)
	}
}
