//go:build processes && unix

package bench

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// syncDisks flushes dirty pages to disk, so that a round does not pay for the writes of the previous round.
func syncDisks() { unix.Sync() }

// touchFreeMemory writes to n bytes of free memory and frees them again. Linux reuses the most recently freed pages first, so the round that follows
// causes no page faults in the host. Otherwise their cost would depend on how long ago the previous round deleted its files.
func touchFreeMemory(t *testing.T, n int) {
	t.Helper()
	memory, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < n; at += os.Getpagesize() {
		memory[at] = 1
	}
	if err := unix.Munmap(memory); err != nil {
		t.Fatal(err)
	}
}
