package storage

import (
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
)

// TestRollsByTime checks that a segment rolls when new records are too much newer than its first batch, which makes it eligible for retention and
// compaction.
func TestRollsByTime(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*LogConfig)
		jitter float64
		after  int64 // milliseconds between the first batch and the second
		rolls  bool
	}{
		"within segment.ms":                 {func(c *LogConfig) { c.SegmentMs = 1000 }, 0, 1000, false},
		"after segment.ms":                  {func(c *LogConfig) { c.SegmentMs = 1000 }, 0, 1001, true},
		"jitter shortens segment.ms":        {func(c *LogConfig) { c.SegmentMs, c.SegmentJitterMs = 1000, 500 }, 0.5, 751, true},
		"within segment.ms minus jitter":    {func(c *LogConfig) { c.SegmentMs, c.SegmentJitterMs = 1000, 500 }, 0.5, 750, false},
		"jitter above segment.ms":           {func(c *LogConfig) { c.SegmentMs, c.SegmentJitterMs = 1000, 1e9 }, 0.5, 500, false},
		"compacted, within the lag":         {func(c *LogConfig) { c.Compact, c.MaxCompactionLagMs = true, 300 }, 0, 300, false},
		"compacted, after the lag":          {func(c *LogConfig) { c.Compact, c.MaxCompactionLagMs = true, 300 }, 0, 301, true},
		"not compacted: the lag is ignored": {func(c *LogConfig) { c.MaxCompactionLagMs = 300 }, 0, 301, false},
		"the lag is longer than segment.ms": {func(c *LogConfig) { c.Compact, c.MaxCompactionLagMs, c.SegmentMs = true, 300, 200 }, 0, 201,
			true},
		"jitter above the lag, before the roll time": {func(c *LogConfig) { c.Compact, c.MaxCompactionLagMs, c.SegmentJitterMs = true, 300, 1e6 }, 0.5,
			150, false},
		"jitter above the lag, after the roll time": {func(c *LogConfig) { c.Compact, c.MaxCompactionLagMs, c.SegmentJitterMs = true, 300, 1e6 }, 0.5,
			151, true},
	} {
		t.Run(name, func(t *testing.T) {
			o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
			c.change(&o.Config)
			o.Jitter = c.jitter
			l := mustOpen(t, o)
			for _, ms := range []int64{testNow, testNow + c.after} {
				data := builtBatch(ms)
				if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
					t.Fatal(err)
				}
			}
			if got := l.SegmentCount() == 2; got != c.rolls {
				t.Errorf("%d segments", l.SegmentCount())
			}
			if c.rolls && l.active().base != kafka.Offset(1) {
				t.Errorf("new segment: got base offset %d, want 1", l.active().base)
			}
		})
	}
}

// builtBatch returns a batch of one record with a key.
func builtBatch(ms int64) []byte {
	b := plainBuilder()
	b.Add(ms, []byte("k"), []byte("v"))
	return b.AppendTo(nil, 0, 0)
}
