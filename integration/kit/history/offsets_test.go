package history

import (
	"testing"
	"time"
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
		second CopiedRange
		want   Check
	}{
		"continues after a commit":          {committed, CopiedRange{First: 1}, ""},
		"repeats after an abort":            {aborted, CopiedRange{}, ""},
		"continues after an unknown result": {undecided, CopiedRange{First: 1}, ""},
		"repeats after an unknown result":   {undecided, CopiedRange{}, ""},
		"repeats after the expiry":          {committed, CopiedRange{MayRewind: true}, ""},
		"records without their offset":      {committed, CopiedRange{}, CopiedTwice},
		"offset without its records":        {aborted, CopiedRange{First: 1}, Lost},
	} {
		var got Check
		now := time.Now()
		topic := NewModel(func(check Check, _ string, _ ...any) { got += check }).NewTopic("input", Policy{Retention: Forever})
		topic.Grow(1)
		p := topic.Partitions()[0]
		p.Acknowledged(p.Sending(Record{Timestamp: now}, &Producer{}, nil), 0)
		test.second.Transaction, test.second.End = &Transaction{outcome: committed}, 2
		p.AuditCopies([]CopiedRange{{Transaction: &Transaction{outcome: test.first}, End: 1}, test.second}, now)
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
