package history

import (
	"slices"
	"strings"
	"testing"
)

func TestCrashRequiresWhatSurvivingDisksHold(t *testing.T) {
	type log = []string
	positions := func(values log) map[Position]string {
		records := map[Position]string{}
		for offset, value := range values {
			records[Position{0, int64(offset)}] = value
		}
		return records
	}
	for _, c := range []struct {
		name       string
		disk, have log
		after      map[string]int64 // Records that are sent and acknowledged after the crash.
		want       []string
		forks      int
	}{
		{name: "no disk holds the tail", disk: log{"a"}, have: log{"a"}},
		{name: "a held record is missing", disk: log{"a", "b"}, have: log{"a"}, want: []string{"lacks b "}},
		{name: "a lost tail is overwritten", disk: log{"a"}, have: log{"a", "x"}, after: map[string]int64{"x": 1}},
		{name: "a later record is missing", disk: log{"a"}, have: log{"a"}, after: map[string]int64{"x": 1}, want: []string{"lacks x "}},
		{name: "the history forks", disk: log{"a", "b", "c"}, have: log{"a", "x"}, after: map[string]int64{"x": 1}, forks: 1},
		{name: "a loss precedes the fork", disk: log{"a", "b"}, have: log{"y", "x"}, after: map[string]int64{"x": 1}, forks: 1,
			want: []string{"in the place of a "}},
		{name: "an unacknowledged record is not a fork", disk: log{"a", "b"}, have: log{"a", "y"}, want: []string{"in the place of b "}},
	} {
		h := New()
		for at, value := range positions(log{"a", "b", "c"}) {
			h.Sent(value)
			h.Acked(value, at)
		}
		h.Crash(nil, positions(c.disk))
		h.Sent("y")
		for value, offset := range c.after {
			h.Sent(value)
			h.Acked(value, Position{0, offset})
		}
		if got := h.CheckRecords(positions(c.have)); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if got := h.Forks(positions(c.have)); len(got) != c.forks {
			t.Errorf("%s: unexpected forks %v", c.name, got)
		}
	}
}
