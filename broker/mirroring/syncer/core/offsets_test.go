package core

import (
	"fmt"
	"testing"
	"time"

	"kvorum/internal/kafka"
)

func TestPlanOffsets(t *testing.T) {
	const end, none = 100, -1
	tp, now := kafka.TopicPartition{Topic: "t"}, time.Unix(1_000_000, 0)
	for name, c := range map[string]struct {
		source, destination, written kafka.Offset
		byConsumer, old              bool
		want                         string
	}{
		"new":                              {5, none, none, false, false, "commit 5"},
		"unchanged":                        {5, 5, 5, false, false, ""},
		"about to expire":                  {5, 5, 5, false, true, "commit 5"},
		"expired":                          {0, none, 0, false, false, "commit 0"},
		"written by another coordinator":   {5, 5, none, false, false, "commit 5"},
		"equal progress of a consumer":     {5, 5, 5, true, false, ""},
		"forward":                          {9, 5, none, true, false, "commit 9"},
		"clamped":                          {200, 5, 5, false, false, "commit 100 clamped"},
		"clamped and unchanged":            {200, end, end, false, false, " clamped"},
		"the source moved back":            {2, 5, 5, false, false, "commit 2"},
		"a consumer is ahead":              {2, 8, 5, true, false, " skipped"},
		"a consumer has confirmed ours":    {2, 5, 5, true, false, " skipped"},
		"an operator has reset it forward": {2, 8, 5, false, false, " skipped"},
		"beyond the log":                   {2, end + 1, none, true, false, "commit 2"},
	} {
		ledger, g := Ledger{}, GroupState{Name: "g", Source: Offsets{tp: {Offset: c.source, HasEpoch: true}}, Destination: Offsets{}}
		if c.destination != none {
			g.Destination[tp] = Offset{Offset: c.destination, HasEpoch: c.byConsumer}
		}
		if c.written != none {
			ledger.Record("g", tp, Offset{Offset: c.written}, now)
		}
		refreshBefore := now.Add(-time.Hour)
		if c.old {
			refreshBefore = now.Add(time.Second)
		}
		plan, got := ledger.Plan(g, map[kafka.TopicPartition]kafka.Offset{tp: end}, refreshBefore), ""
		if offset, ok := plan.Commit[tp]; ok && !offset.HasEpoch {
			got = fmt.Sprint("commit ", offset.Offset)
		}
		if plan.Clamped > 0 {
			got += " clamped"
		}
		if plan.Skipped != "" {
			got += " skipped"
		}
		equal(t, name, got, c.want)
	}
}

func TestPlanWaitsForThePartition(t *testing.T) {
	plan := Ledger{}.Plan(GroupState{Source: Offsets{{Topic: "t", Partition: 3}: {}}}, nil, time.Time{})
	equal(t, "plan", plan, "{map[] 0 the end offset of t-3 in this cluster is unknown true false}")
}
