package history

import (
	"strings"
	"testing"
)

// TestCheckGroup runs the checker on valid histories and on each kind of violation.
func TestCheckGroup(t *testing.T) {
	for _, c := range []struct {
		want string
		do   func(h *Group, committed map[int32]int64)
	}{
		{"", func(*Group, map[int32]int64) {}},
		{"", func(h *Group, _ map[int32]int64) { h.Polled("m", 2, Position{0, 4}) }}, // polled again in a new generation
		{"", func(h *Group, _ map[int32]int64) { h.Polled("other", 1, Position{0, 0}) }},
		{"", func(_ *Group, c map[int32]int64) { c[0] = 7 }}, // a commit whose acknowledgement was lost
		{"nonmonotonic-poll", func(h *Group, _ map[int32]int64) { h.Polled("m", 1, Position{0, 5}) }},
		{"nonmonotonic-poll", func(h *Group, _ map[int32]int64) { h.Polled("m", 1, Position{0, 3}) }},
		{"poll-skip", func(h *Group, _ map[int32]int64) { h.Polled("m", 1, Position{0, 7}) }},
		{"lost-commit", func(_ *Group, c map[int32]int64) { c[0] = 5 }},
		{"lost-commit", func(_ *Group, c map[int32]int64) { delete(c, 0) }},
		{"lost-commit: partition 0: the committed offset is 11", func(_ *Group, c map[int32]int64) { c[0] = 11 }},
	} {
		h := NewGroup()
		h.Polled("m", 1, Position{0, 4})
		h.Polled("m", 1, Position{0, 5})
		h.Polled("m", 1, Position{1, 100})
		h.Committed(0, 6)
		h.Committed(0, 5)
		committed := map[int32]int64{0: 6}
		c.do(h, committed)
		got := h.Check(committed, map[int32]int64{0: 10, 1: 200})
		if (c.want == "" && len(got) != 0) || (c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want))) {
			t.Errorf("want %q, got %q", c.want, got)
		}
	}
}
