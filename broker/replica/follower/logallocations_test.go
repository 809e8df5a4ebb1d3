package follower

import (
	"testing"

	"kvorum/protocol/batch"
)

// A follower calls appendablePrefix for each partition of each response.
func TestAppendablePrefixOfCompleteBatchesDoesNotAllocate(t *testing.T) {
	data := batch.AppendData(nil, 0, 1, 1000, [][]byte{{1}, {2}, {3}})
	if n := testing.AllocsPerRun(100, func() {
		if got := appendablePrefix(data, 1); len(got) != len(data) {
			t.Fatalf("got %d of %d bytes", len(got), len(data))
		}
	}); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}
