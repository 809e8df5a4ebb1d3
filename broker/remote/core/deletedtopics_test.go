package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestSegmentsOfDeletedTopics(t *testing.T) {
	const windowMs = 1_000_000
	id := kafka.TopicID{1}
	type step func(DeletedTopics)
	deleted, purge, hold := func(d DeletedTopics) { d.Deleted(id, windowMs) }, func(d DeletedTopics) { d.Purge(id) }, func(d DeletedTopics) { d.Hold(id) }
	after := func(ms int64) step {
		return func(d DeletedTopics) { d.Advance(ms, windowMs, map[kafka.TopicID]bool{id: true}) }
	}
	for _, c := range []struct {
		name          string
		steps         []step
		first, others Verdict
	}{
		{"within the window", []step{deleted, after(windowMs - 1)}, Keep, Keep},
		{"after the window", []step{deleted, after(windowMs)}, Delete, Keep},
		{"left by the first broker", []step{deleted, after(windowMs + takeoverMs)}, Delete, Delete},
		{"still failing after days", []step{deleted, after(10 * forgetMs)}, Delete, Delete},
		{"purged", []step{deleted, purge}, Delete, Keep},
		{"purged before the deletion arrived", []step{purge, deleted}, Delete, Keep},
		{"held at the end of the window", []step{deleted, after(windowMs - 1), hold, after(holdMs - 1)}, Keep, Keep},
		{"purged while held", []step{deleted, hold, purge, after(holdMs - 1)}, Keep, Keep},
		{"purged after the hold", []step{deleted, hold, purge, after(holdMs)}, Delete, Keep},
		{"missing from the metadata", []step{after(0), after(windowMs + takeoverMs)}, Keep, Keep},
		{"missing for longer than any deletion takes", []step{after(0), after(10 * forgetMs)}, Report, Report},
		{"missing and then purged", []step{after(0), purge}, Delete, Keep},
	} {
		d := DeletedTopics{}
		for _, step := range c.steps {
			step(d)
		}
		if first, others := d.Verdict(id, true), d.Verdict(id, false); first != c.first || others != c.others {
			t.Errorf("%s: the verdicts are %d and %d, want %d and %d", c.name, first, others, c.first, c.others)
		}
	}
}

func TestDeletedTopicWithoutSegmentsIsForgotten(t *testing.T) {
	d := DeletedTopics{}
	d.Deleted(kafka.TopicID{1}, 0)
	if d.Advance(forgetMs, 0, nil); len(d) != 1 {
		t.Fatal("the topic was forgotten while its catalog may still have been loading")
	}
	if d.Advance(1, 0, nil); len(d) != 0 {
		t.Fatalf("the list still has %v", d)
	}
}
