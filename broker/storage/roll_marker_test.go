package storage

import (
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// TestGapBetweenSegments checks that recovery ends the log at a gap left by lost writes, and continues past any other gap, for both cleanup policies.
func TestGapBetweenSegments(t *testing.T) {
	// losePages reduces the first segment to its first batch, like a power loss before the flush.
	losePages := func(t *testing.T, l *Log) {
		f, err := vfs.Create(l.dir.FS, (*l.segments.Load())[0].log.Name())
		must(t, err)
		_, err = f.Write(batchAt(0))
		must(t, err)
		must(t, f.Close())
	}
	for name, c := range map[string]struct {
		run  func(*testing.T, *Log)
		want kafka.Offset
	}{
		"lost writes": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, []kafka.Offset{3})
			losePages(t, l)
		}, 1},
		"lost writes before an empty segment": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, nil)
			losePages(t, l)
		}, 1},
		"lost writes before a compacted range": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, []kafka.Offset{7})
			losePages(t, l)
		}, 1},
		"a follower of a compacted log": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1}, []kafka.Offset{7})
		}, 8},
		"a gap where a truncated segment ended": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, []kafka.Offset{3})
			must(t, l.TruncateTo(1))
			appendSegments(t, l, nil, []kafka.Offset{7})
		}, 8},
		"a gap where a segment ended before a full truncation": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, []kafka.Offset{3})
			must(t, l.TruncateFullyAndStartAt(0))
			appendSegments(t, l, []kafka.Offset{0}, []kafka.Offset{7})
		}, 8},
		"a gap where a segment ended before recovery": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, []kafka.Offset{3})
			losePages(t, l)
			appendSegments(t, mustOpen(t, l.options), nil, []kafka.Offset{7})
		}, 8},
		"compaction after a flush": {func(t *testing.T, l *Log) {
			appendSegments(t, l, []kafka.Offset{0, 1, 2}, []kafka.Offset{3})
			must(t, l.Flush())
			losePages(t, l)
		}, 4},
	} {
		for policy, compact := range map[string]bool{"compact": true, "delete": false} {
			t.Run(name+"/"+policy, func(t *testing.T) {
				o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
				o.Config.Compact = compact
				c.run(t, mustOpen(t, o))
				l := mustOpen(t, o) // The first log was killed, and no checkpoint has its recovery point.
				if l.LogEnd() != c.want {
					t.Errorf("got log end offset %d, want %d", l.LogEnd(), c.want)
				}
				must(t, l.Close())
				if left := storedManifest(t, l.dir.FS, o.Dir).All(manifest.Rolled); len(left) > 0 {
					t.Errorf("a clean shutdown left the roll markers %v", left)
				}
			})
		}
	}
}

// appendSegments appends one batch at each offset to the active segment, and to a new segment that starts at its first batch.
func appendSegments(t *testing.T, l *Log, active, next []kafka.Offset) {
	t.Helper()
	for i, offsets := range [][]kafka.Offset{active, next} {
		if i > 0 {
			base := l.LogEnd()
			if len(offsets) > 0 {
				base = offsets[0]
			}
			_, err := l.roll(base, testNow)
			must(t, err)
		}
		for _, at := range offsets {
			_, err := l.AppendFollower(batchAt(at), testNow)
			must(t, err)
		}
	}
}

// batchAt returns a batch of one record at an offset.
func batchAt(at kafka.Offset) []byte {
	data := builtBatch(testNow)
	batch.Restamp(batch.View(data), at, 0)
	return data
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
