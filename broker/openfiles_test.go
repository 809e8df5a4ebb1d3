package broker

import (
	"math"
	"testing"
)

func TestOpenFiles(t *testing.T) {
	for limit, want := range map[uint64]int{0: 512, 100: 128, 1024: 512, 20_000: 10_000, math.MaxUint64: 131_072} {
		if got := openFiles(limit); got != want {
			t.Errorf("file descriptor limit %d: got %d log files, want %d", limit, got, want)
		}
	}
	if n := maxOpenFiles(); n < openFilesFloor || n > openFilesCeiling {
		t.Errorf("limit of %d open log files is out of range", n)
	}
}
