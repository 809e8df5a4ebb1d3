package vfs

import (
	"errors"
	"syscall"
)

// ZeroUnreadable returns a view of f whose ReadAt returns zeros for the pages that the device cannot read. A reader that verifies checksums then treats a bad
// sector like any other corruption.
func ZeroUnreadable(f File) File { return zeroUnreadable{f} }

type zeroUnreadable struct{ File }

func (f zeroUnreadable) ReadAt(p []byte, position int64) (int, error) {
	const page = 4096
	for done := 0; done < len(p); {
		n, err := f.File.ReadAt(p[done:], position+int64(done))
		if done += n; !errors.Is(err, syscall.EIO) {
			return done, err
		}
		at := position + int64(done)
		one := p[done:min(len(p), done+int(page-at%page))]
		if n, _ := f.File.ReadAt(one, at); n < len(one) {
			clear(one[n:])
		}
		done += len(one)
	}
	return len(p), nil
}
