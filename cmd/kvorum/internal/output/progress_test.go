package output

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestProgress checks that non-terminal output ends with the final state, that a terminal's line is overwritten and fits its width, and that a short
// operation prints nothing.
func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name     string
			terminal bool
			width    int
			steps    int // one per second
			want     string
		}{
			{"short", false, 0, 2, ""},
			{"lines", false, 0, 15, "2 of many things are done\n12 of many things are done\n14 of many things are done\n"},
			{"final state already printed", false, 0, 13, "2 of many things are done\n12 of many things are done\n"},
			{"terminal", true, 80, 3, "\r\x1b[K2 of many things are done\r\x1b[K"},
			{"narrow terminal", true, 10, 3, "\r\x1b[K2 of man…\r\x1b[K"},
		} {
			var out bytes.Buffer
			p := &Progress{to: &out, Terminal: c.terminal, width: func() int { return c.width }, next: time.Now().Add(2 * time.Second)}
			for i := range c.steps {
				p.Update("%d of many things are done", i)
				time.Sleep(time.Second)
			}
			p.End()
			if out.String() != c.want {
				t.Errorf("%s: got %q, want %q", c.name, out.String(), c.want)
			}
			for line := range strings.SplitSeq(out.String(), "\r\x1b[K") {
				if c.terminal && len([]rune(line)) >= c.width {
					t.Errorf("%s: %q is as wide as the terminal", c.name, line)
				}
			}
		}
	})
}
