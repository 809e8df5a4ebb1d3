package model

import (
	"io"
	"testing"
	"time"

	"kvorum/integration/torture/timeline"
)

func TestCommits(t *testing.T) {
	var c Commits
	for next := range Offset(6) {
		c.Committing(next)
	}
	c.Committed(2, false)
	c.Committed(3, true)
	c.Committed(4, false)
	if c.Committing(5) {
		t.Error("a commit that does not advance was allowed")
	}
	for fetched, valid := range map[Offset]bool{-1: false, 1: true, 2: false, 3: true, 4: true, 5: true, 6: false} {
		if err := c.Check(fetched); (err == nil) != valid {
			t.Errorf("offset %d: got %v, want valid: %t", fetched, err, valid)
		}
	}
	if c.Expiring(); c.Check(-1) != nil {
		t.Error("an offset that may have expired is required")
	}
}

func TestAuditCopies(t *testing.T) {
	for name, test := range map[string]struct {
		first  outcome // of the copy of offset 0
		second Copy
		want   timeline.Check
	}{
		"continues after a commit":          {committed, Copy{First: 1}, ""},
		"repeats after an abort":            {aborted, Copy{}, ""},
		"continues after an unknown result": {undecided, Copy{First: 1}, ""},
		"repeats after an unknown result":   {undecided, Copy{}, ""},
		"repeats after the expiry":          {committed, Copy{MayRewind: true}, ""},
		"records without their offset":      {committed, Copy{}, CopiedTwice},
		"offset without its records":        {aborted, Copy{First: 1}, Lost},
	} {
		events, now := timeline.New(io.Discard), time.Now()
		topic := New(events).NewTopic("input", Policy{Retention: Forever})
		topic.Grow(1)
		p := topic.Partitions()[0]
		p.Acknowledged(p.Sending(Record{Timestamp: now}, &Producer{}, nil), 0)
		test.second.Transaction, test.second.End = &Transaction{outcome: committed}, 2
		p.AuditCopies([]Copy{{Transaction: &Transaction{outcome: test.first}, End: 1}, test.second}, now)
		var got timeline.Check
		for _, v := range events.Violations() {
			got += v.Check
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
