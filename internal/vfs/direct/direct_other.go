//go:build !linux

package direct

import (
	"os"

	"kvorum/internal/vfs"
)

func reopen(vfs.File) *os.File { return nil }

func readOnce(f *os.File, p []byte, at int64) (int, error) { return f.ReadAt(p, at) }

// Unlinked is always false on this platform.
func (*Reader) Unlinked() bool { return false }
