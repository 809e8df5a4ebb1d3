package history

import (
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
)

// TestEachBadHistoryIsFound runs the checker on valid histories and on each kind of violation.
func TestEachBadHistoryIsFound(t *testing.T) {
	one, two := kafka.TopicID{1}, kafka.TopicID{2}
	h := New()
	h.Created("kept", Acknowledged, one)
	h.Created("maybe", Maybe, kafka.ZeroUUID)
	h.Created("deleted", Acknowledged, two)
	h.Deleted("deleted", Acknowledged)
	h.Created("maybe-deleted", Acknowledged, two)
	h.Deleted("maybe-deleted", Maybe)
	for _, v := range []string{"a", "b", "lost"} {
		h.Sent(v)
	}
	h.Acked("a", Position{0, 5})
	good := func() Observed {
		return Observed{
			Topics:  map[string]kafka.TopicID{"kept": one},
			Records: map[Position]string{{0, 5}: "a", {1, 0}: "b"},
		}
	}
	for _, c := range []struct {
		want string
		bad  func(*Observed)
	}{
		{"", func(*Observed) {}},
		{"", func(o *Observed) { o.Topics["maybe"], o.Topics["maybe-deleted"] = two, two }},
		{"lost-topic: kept", func(o *Observed) { delete(o.Topics, "kept") }},
		{"changed-topic: kept", func(o *Observed) { o.Topics["kept"] = two }},
		{"undeleted-topic: deleted", func(o *Observed) { o.Topics["deleted"] = two }},
		{"unasked-topic: other", func(o *Observed) { o.Topics["other"] = two }},
		{"lost-record: partition-0: the consumer lacks a ", func(o *Observed) { delete(o.Records, Position{0, 5}) }},
		{"lost-record: partition-0: the consumer has lost (offset -1) in the place of a ", func(o *Observed) { o.Records[Position{0, 5}] = "lost" }},
		{"duplicate-record: partition-1: the consumer has b ", func(o *Observed) { o.Records[Position{1, 1}] = "b" }},
		{"altered-record: partition-2", func(o *Observed) { o.Records[Position{2, 0}] = "b" }},
		{"altered-record: partition-2", func(o *Observed) { o.Records[Position{2, 0}] = "c" }},
	} {
		o := good()
		c.bad(&o)
		got := h.Check(o)
		if (c.want == "" && len(got) != 0) || (c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want))) {
			t.Errorf("want %q, got %q", c.want, got)
		}
	}
	if created, deleted, records := h.Counts(); created != 3 || deleted != 1 || records != 1 {
		t.Errorf("got counts %d %d %d, want 3 1 1", created, deleted, records)
	}
}

func TestOrderIsCheckedPerSenderAndPartition(t *testing.T) {
	h, have := New(), map[Position]string{{0, 0}: "a-1", {0, 1}: "b-7", {0, 2}: "a-3", {1, 0}: "a-0", {1, 5}: "a-10"}
	for _, value := range have {
		h.Sent(value)
	}
	if got := h.CheckRecords(have); len(got) != 0 {
		t.Errorf("valid history: got violations %q", got)
	}
	h.Sent("a-2")
	have[Position{0, 3}] = "a-2"
	if got := h.CheckRecords(have); !slices.Equal(got, []string{"reordered-records: partition-0: the consumer has a-2 (offset 3) after a-3 (offset 2)"}) {
		t.Errorf("invalid history: got violations %q, want one reordering", got)
	}
}
