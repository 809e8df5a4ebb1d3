package share

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// deleteAllOffsets requests the deletion of all share state, as DeleteGroups does.
func (w *harness) deleteAllOffsets() *Deleting {
	return w.turn(func(t *kind.Turn) { w.g.HandleRequest(t, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g"}) }).(*Deleting)
}

// A coordinator may miss the deletion of a topic. The stale entry must not cause rebalances, even if the topic name is reused, and the group must
// still be deletable.
func TestMissedTopicDeletion(t *testing.T) {
	w := newHarness(t)
	w.topic("orders", 2)
	stale := Part{ID: kafka.TopicID{7}, Name: "orders", Partitions: []int32{0, 1}}
	epoch := w.beat("m", 0, "orders").MemberEpoch
	w.finishTasks()
	w.turn(func(t *kind.Turn) { w.g.save(t, &progress{initialized: w.g.progress.initialized.with(stale)}) })
	for range 3 {
		w.nowMs += 2000
		epoch = w.beat("m", epoch).MemberEpoch
	}
	settled := w.g.epoch
	for range 3 {
		w.nowMs += 2000
		epoch = w.beat("m", epoch).MemberEpoch
	}
	if w.g.epoch != settled {
		t.Errorf("group rebalances on every heartbeat: epoch went from %d to %d", settled, w.g.epoch)
	}
	w.beat("m", kind.Leaving)
	if d := w.deleteAllOffsets(); fmt.Sprint(d.Partitions) != fmt.Sprint(Parts{{idOf("orders"), "orders", []int32{0, 1}}}) {
		t.Errorf("got deletion of %+v, want only the existing topic orders", d.Partitions)
	}
	if w.deliver(StateDeleted{{ID: idOf("orders")}}); !w.g.IsDeletable(w.topics) {
		t.Errorf("group is not deletable: %+v", w.g.progress)
	}
}

// An admin client may disconnect before AlterShareGroupOffsets completes, so that the result is never reported. Members that join later must still
// get the partitions.
func TestAlterOffsetsWithLostResult(t *testing.T) {
	w := newHarness(t)
	w.topic("orders", 2)
	alter := func(partition int32) {
		q := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "orders",
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: 5}}}}}
		w.turn(func(t *kind.Turn) { w.g.HandleRequest(t, q) })
	}
	alter(0)
	w.joinAndLeave("orders")

	alter(1) // this partition is already initialized
	if w.g.IsInitializing() {
		t.Error("initialized partitions are reported as initializing")
	}
	w.turn(func(t *kind.Turn) {
		w.g.HandleRequest(t, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "orders"}}})
	})
	w.deliver(StateDeleted{{ID: idOf("orders")}})
	w.beat("m", 0, "orders")
	if got, want := fmt.Sprint(w.tasks[0].From), fmt.Sprint([]From{{Part{idOf("orders"), "orders", []int32{0, 1}}, -1}}); got != want {
		t.Errorf("after deleting the offsets: got initialization %s, want %s", got, want)
	}
}

// joinAndLeave joins a member, checks that it gets both partitions of the topic within a minute, and removes it.
func (w *harness) joinAndLeave(topic string) {
	w.t.Helper()
	a := w.beat("m", 0, topic)
	for range 30 {
		w.finishTasks()
		w.nowMs += 2000
		a = w.beat("m", a.MemberEpoch, topic)
	}
	if len(a.Assignment.TopicPartitions) != 1 || len(a.Assignment.TopicPartitions[0].Partitions) != 2 {
		w.t.Fatalf("after one minute the member has %+v, want two partitions", a.Assignment.TopicPartitions)
	}
	w.beat("m", kind.Leaving)
}

// A member may join while the share coordinator deletes the group's state. The partitions that were initialized for that member are initialized
// again, because the deletion may have removed them.
func TestMemberJoinsDuringOffsetDeletion(t *testing.T) {
	w := newHarness(t)
	w.topic("orders", 2)
	w.joinAndLeave("orders")
	d := w.deleteAllOffsets()
	epoch := w.beat("m", 0, "orders").MemberEpoch
	w.finishTasks()
	w.deliver(StateDeleted(d.Partitions))
	w.beat("m", epoch)
	if len(w.tasks) != 1 || len(w.tasks[0].From) != 1 || len(w.tasks[0].From[0].Partitions) != 2 || w.tasks[0].From[0].Offset != -1 {
		t.Errorf("got tasks %+v, want one initialization of two partitions at offset -1", w.tasks)
	}
	w.beat("m", kind.Leaving)
	w.joinAndLeave("orders")

	d = w.deleteAllOffsets()
	w.beat("m", 0, "orders")
	w.finishTasks()
	w.beat("m", kind.Leaving)
	if w.deliver(StateDeleted(d.Partitions)); w.g.IsDeletable(w.topics) {
		t.Error("group is deletable although the share coordinator may have state from the concurrent member")
	}
}

// All partitions of a new topic start where the group's configs specify, so they succeed or fail together. A partition that was retried alone would
// start at its first record.
func TestNewTopicInitializesAtomically(t *testing.T) {
	part := func(name string, partitions ...int32) Part { return Part{idOf(name), name, partitions} }
	task := Initialize{From: []From{{part("new", 0, 1), -1}, {part("other", 0), -1}, {part("grown", 2, 3), 0}, {part("set", 0), 42}, {part("set", 1), 42}}}
	done, failed := task.Outcome(func(_ kafka.TopicID, n int32) bool { return n == 1 || n == 3 })
	if got, want := fmt.Sprint(done), fmt.Sprint(Parts{part("other", 0), part("grown", 2), part("set", 0)}); got != want {
		t.Errorf("got initialized partitions %s, want %s", got, want)
	}
	if got, want := fmt.Sprint(failed), fmt.Sprint(Parts{part("new", 0), part("new", 1), part("grown", 3), part("set", 1)}); got != want {
		t.Errorf("got failed partitions %s, want %s", got, want)
	}
}
