package storage

import (
	"testing"

	"kvorum/protocol/batch"
)

func TestCutAtEmptyBatches(t *testing.T) {
	// Each letter is a batch: e is empty, r has records, and x is corrupt.
	for batches, want := range map[string]int{"rr": 2, "rere": 4, "reer": 2, "reree": 4, "er": 1, "eer": 2, "ee": 2, "eeee": 3, "ex": 1, "rxee": 4} {
		ends, sizes := []int64{0}, map[int64]int64{}
		for i, letter := range batches {
			size := map[rune]int64{'e': batch.HeaderSize, 'r': 100, 'x': 1}[letter]
			sizes[ends[i]], ends = size, append(ends, ends[i]+size)
		}
		got := cutAtEmpty(ends[len(batches)], 3, func(at int64) (int64, error) {
			if sizes[at] < batch.HeaderSize {
				return 0, batch.ErrShort
			}
			return sizes[at], nil
		})
		if got != ends[want] {
			t.Errorf("%s: got %d bytes, want %d", batches, got, ends[want])
		}
	}
}
