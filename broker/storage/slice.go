package storage

import (
	"io"
	"slices"
	"syscall"
	"time"

	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Slice refers to consecutive, complete batches in a segment file. It does not buffer them. It keeps the file open until Release, even if the segment
// is deleted in the meantime. The zero Slice is empty.
type Slice struct {
	log      *Log
	segment  *segment
	f        vfs.File
	memory   *[]byte // replaces the file in a MemorySlice
	position int64
	length   int64
	// limit and end are the size and the end offset of the segment at the time of the read.
	limit int64
	end   kafka.Offset

	// Rechecked is set by the caller if the recipient verifies the batches itself, as a follower does. Many consumers do not.
	Rechecked bool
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

// ArrivalMs returns a time by which the batches had reached the cluster, or 0 if they were read from memory.
func (s Slice) ArrivalMs() int64 {
	if s.segment == nil {
		return 0
	}
	return s.segment.arrival.ms.Load()
}

// Next returns the offset after the last batch. It reads every batch header. The Slice must not be empty.
func (s Slice) Next() (kafka.Offset, error) {
	next := s.Base
	if s.memory != nil {
		for v, err := range batch.All(*s.memory) {
			if err != nil {
				return next, err
			}
			next = v.EndOffset()
		}
		return next, nil
	}
	for h, err := range batchscan.Each(s.f, s.segment.log.Name(), s.position, s.position+s.length) {
		if err != nil {
			return next, err
		}
		next = h.Last + 1
	}
	return next, nil
}

// AppendTo verifies the batches and appends them to dst. It stops before a corrupt batch, and returns CORRUPT_MESSAGE only if that is the first one.
func (s Slice) AppendTo(dst []byte) ([]byte, error) {
	before := len(dst)
	dst = slices.Grow(dst, s.Len())
	err := s.eachRun(func(run []byte) error {
		dst = append(dst, run...)
		return nil
	})
	if len(dst) > before {
		return dst, nil
	}
	return dst, err
}

// WriteTo writes the batches to w, and honors the write deadline of a connection. It verifies each batch before it writes any of its bytes, and fails at a
// corrupt one. Later reads end before that batch. Rechecked batches that were written moments ago go to a socket (a *net.TCPConn) with sendfile(2) instead.
func (s Slice) WriteTo(w io.Writer) (written int64, err error) {
	if conn, ok := w.(syscall.Conn); ok && s.Rechecked && s.segment != nil && s.segment.writes.Covers(s.position, time.Now().UnixMilli()) {
		if n, done, err := vfs.SendFile(conn, s.f, s.position, s.length); done {
			return n, err
		}
	}
	err = s.eachRun(func(run []byte) error {
		n, err := w.Write(run)
		written += int64(n)
		return err
	})
	return written, err
}

// eachRun passes the batches to use, several at a time, up to the first corrupt one.
func (s Slice) eachRun(use func([]byte) error) error {
	if s.length == 0 {
		return nil
	}
	if s.memory != nil {
		return use(*s.memory)
	}
	file := s.log.gaps.describe(s.segment, s.f, s.limit, s.end)
	file.Epochs = &s.log.epochs
	w := batchscan.Walk(file, batchscan.Cursor{Position: s.position, Offset: s.Base})
	defer w.Release()
	for stop := s.position + s.length; w.Position < stop; {
		run, err := w.Run(stop)
		switch {
		case err == nil:
			if err := use(run); err != nil {
				return err
			}
		case !batchscan.IsCorrupt(err) || w.Epochs == nil || s.log.corruptions.confirm(err):
			return s.log.searchFailed(err)
		default:
			w.Epochs = nil // The batches before the Slice may explain an unexpected leader epoch.
		}
	}
	return nil
}

// Release releases the file. It must be called only once, and the Slice must not be used afterwards.
func (s Slice) Release() {
	if s.segment != nil {
		s.segment.log.Release()
	}
}
