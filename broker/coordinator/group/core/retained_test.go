package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// TestOffsetsOfRestoredTopics checks that the offsets of a deleted topic are hidden and return when the topic is restored under any name. Commits for
// a new topic with the old name do not affect them.
func TestOffsetsOfRestoredTopics(t *testing.T) {
	w := newHarness(t)
	old, other := kafka.TopicID{1}, kafka.TopicID{2}
	commit := func(id kafka.TopicID, offset int64) {
		t.Helper()
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Group, q.Version, q.Generation = "g", 9, -1
		q.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders", TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}
		w.request("client", q)
	}
	committed := func(name string, id kafka.TopicID) int64 {
		q := kmsg.OffsetFetchRequestGroup{Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: name, TopicID: id, Partitions: []int32{0}}}}
		return w.state.FetchOffsets(&q, false).Topics[0].Partitions[0].Offset
	}
	expect := func(what string, got, want int64) {
		t.Helper()
		if got != want {
			t.Errorf("%s: offset %d, want %d", what, got, want)
		}
		w.check()
	}
	commit(old, 42)
	w.step(TopicsDeleted{Topics: map[string]kafka.TopicID{"orders": old}, RetentionMs: 1 << 40})
	expect("deleted topic", committed("orders", kafka.TopicID{}), -1)
	expect("new topic with the same name", committed("orders", other), -1)
	commit(other, 7)
	expect("new topic after its own commit", committed("orders", other), 7)
	expect("restored topic before the coordinator is notified", committed("restored", old), 42)
	w.step(TopicsRestored{map[kafka.TopicID]string{old: "restored"}})
	expect("restored topic", committed("restored", old), 42)
	expect("new topic after the restore", committed("orders", other), 7)
	if n := w.state.retained.Len(); n != 0 {
		t.Errorf("%d offsets are still retained, want 0", n)
	}

	w.step(TopicsDeleted{Topics: map[string]kafka.TopicID{"restored": old}, RetentionMs: 1000})
	const yearMs = 365 * 24 * 3_600_000
	jumped := w.env()
	jumped.WallMs, jumped.UnconfirmedMs = jumped.WallMs+yearMs, yearMs
	w.state.Step(jumped, Expire{Limit: 100})
	expect("after a clock jump", committed("restored", old), 42)
	w.advance(2000)
	w.step(Expire{Limit: 100})
	expect("after the restore window", committed("restored", old), -1)
}
