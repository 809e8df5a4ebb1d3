package diskspace

import (
	"testing"

	"golang.org/x/sys/unix"
)

// The values are those of a Docker Desktop mount, with 50 blocks that are reserved for root.
func TestUsageCountsFragmentsAndOmitsRootBlocks(t *testing.T) {
	got := usageOf(&unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bfree: 400, Bavail: 350})
	if want := (Usage{Free: 350 * 4096, Total: 950 * 4096}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
