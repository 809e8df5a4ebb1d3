package storage

import (
	"fmt"
	"io"
	"sync"
	"syscall"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Slice refers to consecutive, complete batches in a segment file. It does not buffer them. It keeps the file open until Release, even if the segment
// is deleted in the meantime. The zero Slice is empty.
type Slice struct {
	file     *filecache.File
	f        vfs.File
	memory   *[]byte // replaces the file in a MemorySlice
	position int64
	length   int64

	// Base is the base offset of the first batch, which may be below the requested offset.
	Base kafka.Offset
}

// MemorySlice returns a Slice of complete batches that are in memory. The caller must not modify them afterwards.
func MemorySlice(batches []byte) Slice {
	if len(batches) == 0 {
		return Slice{}
	}
	s := Slice{memory: &batches, length: int64(len(batches))}
	if v, _, err := batch.Next(batches); err == nil { // Otherwise, Next reports the error.
		s.Base = v.BaseOffset()
	}
	return s
}

// Len returns the length in bytes.
func (s Slice) Len() int { return int(s.length) }

// Next returns the offset after the last batch. It reads every batch header. The Slice must not be empty.
func (s Slice) Next() (kafka.Offset, error) {
	if s.memory != nil {
		return nextInMemory(*s.memory, s.Base)
	}
	w := batchscan.Headers(s.f, s.file.Name())
	defer w.Release()
	next, limit := s.Base, s.position+s.length
	for position := s.position; position < limit; {
		h, err := w.Next(position, limit)
		if err != nil {
			return next, err
		}
		next, position = h.Last+1, h.End()
	}
	return next, nil
}

func nextInMemory(batches []byte, next kafka.Offset) (kafka.Offset, error) {
	for v, err := range batch.All(batches) {
		if err != nil {
			return next, err
		}
		next = v.EndOffset()
	}
	return next, nil
}

// AppendTo appends the bytes to dst.
func (s Slice) AppendTo(dst []byte) ([]byte, error) {
	if s.length == 0 {
		return dst, nil
	}
	if s.memory != nil {
		return append(dst, *s.memory...), nil
	}
	n := len(dst)
	if cap(dst)-n < int(s.length) {
		dst = append(make([]byte, 0, n+int(s.length)), dst...)
	}
	dst = dst[:n+int(s.length)]
	if got, err := s.f.ReadAt(dst[n:], s.position); err != nil && got < int(s.length) {
		return dst[:n], fmt.Errorf("read %d bytes at position %d of %s: %w", s.length, s.position, s.file.Name(), err)
	}
	return dst, nil
}

// copyChunk is the buffer size of WriteTo when it cannot use sendfile, for example with TLS.
const copyChunk = 64 << 10

var copyBuffers = sync.Pool{New: func() any { b := make([]byte, copyChunk); return &b }}

// WriteTo writes the bytes to w. It uses sendfile(2) if w is a socket (a *net.TCPConn), and copies through a buffer otherwise. It honors the
// connection's write deadline.
func (s Slice) WriteTo(w io.Writer) (int64, error) {
	if s.length == 0 {
		return 0, nil
	}
	if s.memory != nil {
		n, err := w.Write(*s.memory)
		return int64(n), err
	}
	if conn, ok := w.(syscall.Conn); ok {
		if n, done, err := vfs.SendFile(conn, s.f, s.position, s.length); done {
			return n, err
		}
	}
	buf := copyBuffers.Get().(*[]byte)
	defer copyBuffers.Put(buf)
	n, err := io.CopyBuffer(onlyWriter{w}, onlyReader{io.NewSectionReader(s.f, s.position, s.length)}, *buf)
	if err == nil && n < s.length {
		err = fmt.Errorf("%s ends %d bytes early: %w", s.file.Name(), s.length-n, io.ErrUnexpectedEOF)
	}
	return n, err
}

// onlyWriter and onlyReader force io.CopyBuffer to use the provided buffer.
type (
	onlyWriter struct{ io.Writer }
	onlyReader struct{ io.Reader }
)

// Release releases the file. It must be called only once, and the Slice must not be used afterwards.
func (s Slice) Release() {
	if s.file != nil {
		s.file.Release()
	}
}
