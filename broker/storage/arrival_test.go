package storage

import (
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
)

const dayMs = 86_400_000

func retainingADay(t *testing.T) *compacted {
	c := newCompacted(t, pebblevfs.NewMem())
	config := c.l.Config()
	config.Delete, config.RetentionMs, config.SegmentBytes = true, dayMs, 1<<20
	c.l.SetConfig(config)
	return c
}

func (c *compacted) wantStart(t *testing.T, nowMs int64, want kafka.Offset) {
	t.Helper()
	if _, err := applyRetention(c.l, nowMs); err != nil || c.l.LogStart() != want {
		t.Fatalf("%d ms after the arrival, the log starts at %d, want %d: %v", nowMs-testNow, c.l.LogStart(), want, err)
	}
}

// The files' modification times come from the real clock, so only the manifest can tell the arrival after the restart.
func TestRetentionCountsFromTheArrivalAcrossCompactionAndRestart(t *testing.T) {
	c := retainingADay(t)
	for range 2 {
		c.append(t, plainBuilder(), -1, []record{{key: "k", value: "v", ms: testNow - 30*dayMs}})
	}
	c.wantStart(t, testNow+1, 0)
	c.nowMs += dayMs / 2
	if err := c.l.Roll(c.nowMs); err != nil {
		t.Fatal(err)
	}
	c.clean(t, 1<<16)
	o := c.l.options
	o.Config, o.Clean, o.NowMs = c.l.Config(), true, c.nowMs
	if err := c.l.Close(); err != nil {
		t.Fatal(err)
	}
	c.l = mustOpen(t, o)
	c.l.SetHighWatermark(c.l.LogEnd())
	c.wantStart(t, testNow+dayMs, 0)
	c.wantStart(t, testNow+dayMs+1, 2)
}

func TestABackfillIsNoExcess(t *testing.T) {
	for age, expires := range map[int64]bool{0: true, 30 * dayMs: false} {
		c := retainingADay(t)
		c.append(t, plainBuilder(), -1, []record{{key: "k", value: strings.Repeat("v", 2*minFreed), ms: testNow - age}})
		c.nowMs += dayMs
		c.append(t, plainBuilder(), -1, []record{{key: "k", value: "v", ms: c.nowMs}})
		if _, ok := c.l.FindExcess(testNow + dayMs - 1); ok {
			t.Errorf("a record with an age of %d ms at its arrival expires early", age)
		}
		if _, ok := c.l.FindExcess(testNow + dayMs + 1); expires && !ok {
			t.Error("a record with a current timestamp does not expire")
		}
	}
}
