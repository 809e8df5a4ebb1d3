package storage

import (
	"testing"

	"kvorum/protocol/batch"
)

func TestCutAtPlaceholders(t *testing.T) {
	// Each letter is a batch: p is a placeholder, compaction has emptied e, r has records, and x is corrupt.
	for batches, want := range map[string]string{
		"rr": "rr", "rprp": "rprp", "rppr": "rp", "rprpp": "rprp", "rper": "rp", "repr": "re", "rxpp": "rxpp",
		"pr": "skip p", "ppr": "skip pp", "pppp": "skip ppp", "px": "skip p", "epr": "skip ep", "eeeep": "skip eee",
		"e": "e", "eer": "eer", "reer": "reer", "rpree": "rpree",
	} {
		sizes, indexes, length := map[byte]int64{'p': batch.HeaderSize, 'e': batch.HeaderSize, 'r': 100}, map[int64]int{}, int64(0)
		for i := range len(batches) {
			length += max(1, sizes[batches[i]])
			indexes[length] = i + 1
		}
		end, onlyEmpty := cutAtPlaceholders(length, 3, func(at int64) (int64, bool) {
			letter := batches[indexes[at]]
			return sizes[letter], letter == 'p'
		})
		got := batches[:indexes[end]]
		if onlyEmpty {
			got = "skip " + got
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", batches, got, want)
		}
	}
}
