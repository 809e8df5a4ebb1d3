package storage

import (
	"slices"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
)

// modelSegment is the test's model of the segment properties that retention uses.
type modelSegment struct {
	base, end kafka.Offset
	size      int64
	written   int64 // largest timestamp in milliseconds, or the arrival of the last batch if that is later
}

// retained applies Apache Kafka's three retention rules in order. Each rule deletes one segment at a time and reevaluates the remaining log.
func retained(all []modelSegment, c LogConfig, hw, start kafka.Offset, nowMs int64) []modelSegment {
	apply := func(goes func(total int64, s modelSegment, last bool) bool) {
		for len(all) > 0 {
			total := int64(0)
			for _, s := range all {
				total += s.size
			}
			first, last := all[0], len(all) == 1
			if first.end > hw || last && first.size == 0 || !goes(total, first, last) {
				return
			}
			if all = all[1:]; last {
				all = []modelSegment{{base: first.end, end: first.end, written: nowMs}}
			}
		}
	}
	apply(func(_ int64, s modelSegment, last bool) bool { return !last && s.end <= start })
	if c.Delete && c.RetentionBytes >= 0 {
		apply(func(total int64, s modelSegment, _ bool) bool { return total-s.size >= c.RetentionBytes })
	}
	if c.Delete && c.RetentionMs >= 0 {
		apply(func(_ int64, s modelSegment, _ bool) bool { return nowMs-s.written > c.RetentionMs })
	}
	return all
}

// TestRetentionAgainstOracle compares one retention check with the simplest implementation of the rules. Retention must never delete more than the
// rules allow.
func TestRetentionAgainstOracle(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
		var want []modelSegment
		now := int64(testNow)
		for range rapid.IntRange(1, 6).Draw(rt, "segments") {
			if err := l.Roll(now); err != nil {
				rt.Fatal(err)
			}
			s := modelSegment{base: l.LogEnd(), written: -1}
			for range rapid.IntRange(1, 3).Draw(rt, "batches") {
				now += rapid.Int64Range(0, 500).Draw(rt, "passes")
				ms := rapid.SampledFrom([]int64{-1, now - 700, now, now + 300}).Draw(rt, "timestamp")
				if _, err := l.AppendLeader(storagetest.Records(1, rapid.IntRange(0, 300).Draw(rt, "size"), ms), 0, AppendOptions{NowMs: now}); err != nil {
					rt.Fatal(err)
				}
				s.written = max(s.written, ms, now)
			}
			s.end, s.size = l.LogEnd(), l.active().size.Load()
			want = append(want, s)
		}
		if rapid.Bool().Draw(rt, "ends with an empty segment") {
			if err := l.Roll(now); err != nil {
				rt.Fatal(err)
			}
			want = append(want, modelSegment{base: l.LogEnd(), end: l.LogEnd(), written: now})
		}
		hw := l.SetHighWatermark(kafka.Offset(rapid.Int64Range(0, int64(l.LogEnd())).Draw(rt, "high watermark")))
		start, err := l.deletions.DeleteRecordsTo(kafka.Offset(rapid.Int64Range(0, int64(hw)).Draw(rt, "start")))
		if err != nil {
			rt.Fatal(err)
		}
		c := l.Config()
		c.Delete = rapid.Bool().Draw(rt, "delete")
		c.RetentionBytes = rapid.Int64Range(-1, l.Size()+100).Draw(rt, "retention.bytes")
		c.RetentionMs = rapid.Int64Range(-1, 3000).Draw(rt, "retention.ms")
		l.SetConfig(c)

		want = retained(want, c, hw, start, now)
		if _, err := applyRetention(l, now); err != nil {
			rt.Fatal(err)
		}
		bases := func(n int, base func(int) kafka.Offset) (all []kafka.Offset) {
			for i := range n {
				all = append(all, base(i))
			}
			return all
		}
		got := *l.segments.Load()
		have, need := bases(len(got), func(i int) kafka.Offset { return got[i].base }),
			bases(len(want), func(i int) kafka.Offset { return want[i].base })
		if !slices.Equal(have, need) || l.LogStart() != max(start, need[0]) {
			rt.Fatalf("got segments %v and log start offset %d, want segments %v", have, l.LogStart(), need)
		}
	})
}
