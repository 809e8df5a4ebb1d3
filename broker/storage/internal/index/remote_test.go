package index

import (
	"math"
	"testing"

	"kvorum/internal/kafka"
)

func TestLowerBaseKeepsAbsoluteOffsets(t *testing.T) {
	const base = math.MaxInt32 + 100
	for by, entries := range map[kafka.Offset]int{0: 2, 1000: 2, math.MaxInt32 - 5: 1, math.MaxInt32: 0} {
		offsets, times := LowerBase(
			[]byte{0, 0, 0, 5, 0, 0, 0, 70, 0, 0, 0, 9, 0, 0, 0, 140},
			[]byte{0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 9}, by)
		if len(offsets) != entries*OffsetEntrySize || len(times) != entries*TimeEntrySize {
			t.Fatalf("by %d: got %x and %x, want %d entries", by, offsets, times, entries)
		}
		for i, want := range []kafka.Offset{base + 5, base + 9}[:entries] {
			o, ts := DecodeOffsetEntry(offsets[i*OffsetEntrySize:], base-by), DecodeTimeEntry(times[i*TimeEntrySize:], base-by)
			if o != (OffsetEntry{Last: want, Position: int64(70 * (i + 1))}) || ts != (TimeEntry{Timestamp: int64(i + 1), Offset: want}) {
				t.Errorf("by %d: entry %d is %+v and %+v, want offset %d", by, i, o, ts, want)
			}
		}
	}
}
