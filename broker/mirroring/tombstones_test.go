package mirroring_test

import (
	"math"
	"testing"

	"kvorum/broker/mirroring/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

func TestTombstoneWindow(t *testing.T) {
	l := openLog(t)
	respond(t, core.NewPartition(1, mirror.Partition{}), l, 0, 0)
	last, err := core.LastTimestamp(l)
	if err != nil {
		t.Fatal(err)
	}
	now, next, afterHole := last+1000, batches(4)[1], batches(4)[3]
	retention := func(ms, ahead int64) core.SourceRetention {
		return core.SourceRetention{TombstoneMs: ms, AheadMs: &ahead}
	}
	var lagging, overtaken core.TombstoneWindow
	lagging.Reached(0, 1, now-50)
	lagging.Reached(1, 9, now-10)
	overtaken.Reached(0, 2, now-50)
	overtaken.Reached(1, 9, now-10)
	for _, c := range []struct {
		name              string
		window            core.TombstoneWindow
		records           []byte
		retention         core.SourceRetention
		sourceStart, want kafka.Offset
	}{
		{name: "no missing offsets", records: next},
		{name: "an old barrier", records: batch.AppendBarrier(nil, 1, 1, 5)},
		{name: "an accepted gap", records: afterHole, sourceStart: 3},
		{name: "an emptied batch", records: batch.AppendEmpty(nil, 1, 2, 1), want: 2},
		{name: "a filler", records: batch.AppendFiller(nil, 1, 2, 1), want: 2},
		{name: "unknown configs", window: core.TombstoneWindow{SinceMs: now}, records: afterHole, want: 4},
		{name: "unlimited retention", records: afterHole, retention: retention(-1, 0)},
		{name: "a short outage", window: core.TombstoneWindow{SinceMs: now - 99}, records: afterHole, retention: retention(100, 0)},
		{name: "a long outage", window: core.TombstoneWindow{SinceMs: now - 100}, records: afterHole, retention: retention(100, 0), want: 4},
		{name: "a constant lag", window: lagging, records: afterHole, retention: retention(100, 0)},
		{name: "an old backlog", window: overtaken, records: afterHole, retention: retention(100, 0), want: 4},
		{name: "a new leader with a recent batch", records: afterHole, retention: retention(1001, 0)},
		{name: "a timestamp that proves nothing", records: afterHole, retention: retention(1000, math.MaxInt64), want: 4},
	} {
		if got, err := c.window.Missed(l, c.records, c.sourceStart, c.retention, now); err != nil || got != c.want {
			t.Errorf("%s: got offset %d and error %v, want %d", c.name, got, err, c.want)
		}
	}
}
