//go:build unix

package bench

import "golang.org/x/sys/unix"

// syncDisks flushes dirty pages to disk, so that a round does not pay for the writes of the previous round.
func syncDisks() { unix.Sync() }
