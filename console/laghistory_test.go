package console_test

import (
	"slices"
	"testing"

	"kvorum/admin/groups"
	"kvorum/console/laghistory"
)

func group(name string, lag int64, topics ...string) groups.Summary {
	g := groups.Summary{Name: name, TotalLag: lag}
	for _, topic := range topics {
		g.Topics = append(g.Topics, groups.TopicLag{Topic: topic})
	}
	return g
}

func point(timeMs, lag int64, incomplete bool) laghistory.Point {
	return laghistory.Point{TimeMs: timeMs, Lag: lag, Incomplete: incomplete}
}

func record(h *laghistory.History, timeMs int64, summaries ...groups.Summary) {
	h.Record(timeMs, summaries, true)
}

func expect(t *testing.T, got []laghistory.Point, want ...laghistory.Point) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOldestSamplesAreDiscarded(t *testing.T) {
	h := laghistory.New(laghistory.Limits{Samples: 2, Groups: 2, Subscriptions: 2})
	record(h, 1, group("early", 10, "a"))
	record(h, 2, group("early", 20, "a"))
	record(h, 3, group("early", 30, "a"), group("late", 1, "a"))
	record(h, 2, group("early", 99, "a")) // The clock moved back.
	expect(t, h.All("early"), point(2, 20, false), point(3, 30, false))
	expect(t, h.All("late"), point(3, 1, false))
}

func TestOutagesLeaveGapsAndLowerBounds(t *testing.T) {
	h := laghistory.New(laghistory.Limits{Samples: 9, Groups: 1, Subscriptions: 1})
	partial, failed := group("g", 5, "a"), group("g", 0)
	partial.LagIncomplete, failed.Error = true, "the coordinator is loading"
	record(h, 1, group("g", 0, "a"))
	record(h, 2, partial)
	record(h, 3, failed)
	h.Record(4, nil, false)
	record(h, 5, group("g", 7, "a"))
	expect(t, h.All("g"), point(1, 0, false), point(2, 5, true), point(5, 7, false))
}

func TestLimitsPreferHighLagAndDeletionFreesThem(t *testing.T) {
	h := laghistory.New(laghistory.Limits{Samples: 9, Groups: 2, Subscriptions: 3})
	record(h, 1, group("low", 1, "a"), group("wide", 9, "a", "b", "c", "d"), group("high", 3, "a"), group("middle", 2, "a"))
	expect(t, h.All("wide"))
	expect(t, h.All("low"))
	expect(t, h.All("middle"), point(1, 2, false))
	record(h, 2, group("low", 1, "a", "b"), group("high", 3, "a"))
	expect(t, h.All("middle"))
	expect(t, h.All("low"), point(2, 1, false))
	h.Forget("high")
	expect(t, h.All("high"))
	// Exactly one of the three subscriptions is free.
	record(h, 3, group("low", 1, "a", "b"), group("two", 9, "a", "b"), group("one", 2, "a"))
	expect(t, h.All("two"))
	expect(t, h.All("one"), point(3, 2, false))
}

func TestReaderSeesOnlySamplesOfItsTopics(t *testing.T) {
	h := laghistory.New(laghistory.Limits{Samples: 3, Groups: 1, Subscriptions: 2})
	record(h, 1, group("g", 1, "open"))
	record(h, 2, group("g", 500, "open", "secret"))
	record(h, 3, group("g", 3, "open"))
	points, withheld := h.Visible("g", []string{"open"})
	if expect(t, points, point(3, 3, false)); !withheld {
		t.Error("the withheld samples are not reported")
	}
	if points, withheld = h.Visible("g", []string{"open", "secret"}); len(points) != 3 || withheld {
		t.Errorf("a reader of both topics sees %v, withheld %v", points, withheld)
	}
	record(h, 4, group("g", 4, "open"))
	record(h, 5, group("g", 5, "open"))
	if points, withheld = h.Visible("g", []string{"open"}); len(points) != 3 || withheld {
		t.Errorf("after the sample of the other topic has expired, the reader sees %v, withheld %v", points, withheld)
	}
}
