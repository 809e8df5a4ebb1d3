// Package direct reads files from the device, without using or changing the page cache.
package direct

import (
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"kvorum/internal/vfs"
)

const (
	// alignment is what direct I/O requires of positions, lengths and memory on common devices.
	alignment = 4096
	// maxRead limits one request to the device, so that other I/O waits only briefly.
	maxRead = 256 << 10
)

var buffers = sync.Pool{New: func() any {
	b := make([]byte, maxRead+alignment)
	return (*[maxRead]byte)(b[-uintptr(unsafe.Pointer(&b[0]))%alignment:]) // The address is only inspected.
}}

// Reader is a view of a file whose ReadAt uses direct I/O. If the platform or the file system does not support that, it uses ordinary reads. It is not safe
// for concurrent use.
type Reader struct {
	vfs.File
	// BytesRead counts the bytes that the file has returned.
	BytesRead int64

	reopened *os.File // nil if reads use File
	buffer   *[maxRead]byte
	// window is the result of the last read, which started at position at. Overlapping reads reuse it.
	window []byte
	at     int64
}

// NewReader returns a Reader for f. The caller must call Release, and keep f open until then.
func NewReader(f vfs.File) *Reader {
	return &Reader{File: f, reopened: reopen(f), buffer: buffers.Get().(*[maxRead]byte)}
}

// Release frees the Reader's resources. It does not close the file.
func (r *Reader) Release() {
	r.fallBack()
	buffers.Put(r.buffer)
}

func (r *Reader) fallBack() {
	if r.reopened != nil {
		_ = r.reopened.Close() // Nothing was written.
		r.reopened = nil
	}
}

// ReadAt implements io.ReaderAt.
func (r *Reader) ReadAt(p []byte, position int64) (done int, _ error) {
	for done < len(p) {
		at := position + int64(done)
		if !r.holds(at) {
			if err := r.fill(at, len(p)-done); !r.holds(at) {
				return done, err
			}
		}
		done += copy(p[done:], r.window[at-r.at:])
	}
	return done, nil
}

func (r *Reader) holds(at int64) bool { return r.at <= at && at < r.at+int64(len(r.window)) }

// fill reads the aligned blocks that contain a range. It returns the error that applies if the window still lacks the start of the range.
func (r *Reader) fill(at int64, length int) (err error) {
	r.at = at - at%alignment
	blocks := r.buffer[:min((int(at-r.at)+length+alignment-1)/alignment*alignment, maxRead)]
	var n int
	if r.reopened != nil {
		if n, err = readOnce(r.reopened, blocks, r.at); errors.Is(err, syscall.EINVAL) { // The device needs a larger alignment.
			r.fallBack()
		}
	}
	if r.reopened == nil {
		n, err = r.File.ReadAt(blocks, r.at)
	}
	r.window, r.BytesRead = blocks[:n], r.BytesRead+int64(n)
	if err == nil {
		return io.EOF
	}
	return err
}
