// Package batchscan reads the record batches of a segment file in bounded memory, regardless of what their length fields claim. Reads, recovery
// and the offline tools of package storage use it to find batches and to detect corrupt ones.
package batchscan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Header contains the fields that are read from a batch header.
type Header struct {
	Position     int64 // position in the segment file
	Size         int64
	Base, Last   kafka.Offset
	Epoch        kafka.LeaderEpoch
	MaxTimestamp int64
}

// End returns the position after the batch.
func (h Header) End() int64 { return h.Position + h.Size }

// After returns the boundary after the batch.
func (h Header) After() Cursor { return Cursor{h.End(), h.Last + 1} }

// Scanner reads batch headers sequentially. It reads many small batches with one call, and only the header of a large batch.
type Scanner struct {
	path  string
	f     vfs.File
	buf   []byte
	at    int64 // file position of buf[0]
	n     int   // number of valid bytes in buf
	chunk int   // size of the next read
}

const (
	// firstChunk is the size of the first read. Most scans end at the first batch.
	firstChunk = 512
	// scanChunk is the size of later reads if the batches are small.
	scanChunk = 8 << 10
	// checkChunk is the read size of a scan that also reads the records.
	checkChunk = 256 << 10
)

var scanners = sync.Pool{New: func() any { return &Scanner{buf: make([]byte, scanChunk)} }}

// Headers returns a pooled Scanner for the batch headers of f. The caller must call Release.
func Headers(f vfs.File, path string) *Scanner {
	s := scanners.Get().(*Scanner)
	s.f, s.path, s.n, s.chunk = f, path, 0, firstChunk
	return s
}

// Each returns the unverified headers of the batches from a position up to limit. It ends after an error.
func Each(f vfs.File, path string, position, limit int64) iter.Seq2[Header, error] {
	return func(yield func(Header, error) bool) {
		s := Headers(f, path)
		defer s.Release()
		for at := position; at < limit; {
			h, err := s.Next(at, limit)
			if !yield(h, err) || err != nil {
				return
			}
			at = h.End()
		}
	}
}

// EachInFile is like Each up to the end of a file, which it opens only for reading.
func EachInFile(fs vfs.FS, path string, position int64) iter.Seq2[Header, error] {
	return func(yield func(Header, error) bool) {
		f, err := fs.Open(path)
		if err != nil {
			yield(Header{}, err)
			return
		}
		defer f.Close()
		if info, err := f.Stat(); err != nil {
			yield(Header{}, err)
		} else {
			Each(f, path, position, info.Size())(yield)
		}
	}
}

// Batches returns a Scanner for reading entire batches of f. It is not pooled, so the caller must not call Release.
func Batches(f vfs.File, path string) *Scanner {
	return &Scanner{f: f, path: path, buf: make([]byte, checkChunk), chunk: checkChunk}
}

// Release returns the Scanner to the pool.
func (s *Scanner) Release() {
	s.f = nil
	scanners.Put(s)
}

// Next reads the header of the batch at position. limit is the end of the complete batches in the file. A batch that extends beyond limit is an
// error.
func (s *Scanner) Next(position, limit int64) (Header, error) {
	raw, err := s.bytes(position, batch.HeaderSize, limit)
	if err != nil {
		return Header{}, err
	}
	v := batch.View(raw)
	h := Header{
		Position: position, Size: batch.LogOverhead + int64(int32(binary.BigEndian.Uint32(raw[8:]))),
		Base: v.BaseOffset(), Last: v.LastOffset(), Epoch: v.Epoch(), MaxTimestamp: v.MaxTimestamp(),
	}
	switch {
	case raw[16] < 2:
		return h, s.BadBatch(position, batch.ErrMagic, "magic byte %d", raw[16])
	case raw[16] > 2:
		return h, s.BadBatch(position, batch.ErrCorrupt, "magic byte %d", raw[16])
	case h.Size < batch.HeaderSize:
		return h, s.BadBatch(position, batch.ErrCorrupt, "an invalid length of %d bytes", h.Size)
	case h.Base < 0 || h.Last < h.Base || h.Last == math.MaxInt64:
		return h, s.BadBatch(position, batch.ErrCorrupt, "an invalid offset range %d to %d", h.Base, h.Last)
	case h.End() > limit:
		return h, s.BadBatch(position, batch.ErrShort, "a length of %d bytes, but only %d remain", h.Size, limit-position)
	}
	if h.Size < int64(len(s.buf))/2 {
		s.chunk = len(s.buf)
	}
	return h, nil
}

// NextInOrder is like Next, but also rejects a batch that overlaps the previous one, or that follows a gap and overlaps the next one. The batches of the file
// end at position size.
func (s *Scanner) NextInOrder(at Cursor, limit, size int64) (Header, error) {
	h, err := s.Next(at.Position, limit)
	switch {
	case errors.Is(err, batch.ErrMagic):
		return h, s.LegacyError(h, limit, err)
	case err != nil || h.Base == at.Offset:
		return h, err
	case h.Base < at.Offset:
		return h, s.BadBatch(h.Position, batch.ErrCorrupt, "base offset %d, expected at least %d", h.Base, at.Offset)
	}
	if next, ok := s.peek(h.End(), size); ok && next.Base > at.Offset && next.Base <= h.Last {
		return h, s.BadBatch(h.Position, batch.ErrCorrupt, "last offset %d, but the next batch starts at offset %d", h.Last, next.Base)
	}
	return h, nil
}

// peek returns the header at a position if it is valid. It does not change the buffer.
func (s *Scanner) peek(position, limit int64) (Header, bool) {
	if position >= limit {
		return Header{}, false
	}
	if !s.holds(position, batch.HeaderSize) {
		s = Headers(s.f, s.path)
		defer s.Release()
	}
	h, err := s.Next(position, limit)
	return h, err == nil
}

func (s *Scanner) holds(position, n int64) bool {
	return position >= s.at && position+n <= s.at+int64(s.n)
}

// holdsBatch reports whether the batch at a position can be verified without another read.
func (s *Scanner) holdsBatch(position int64) bool {
	return s.holds(position, batch.HeaderSize) && s.holds(position, batch.LogOverhead+int64(binary.BigEndian.Uint32(s.buf[position-s.at+8:])))
}

// whole returns all bytes of a batch, and grows the buffer if necessary. It expects the next batches to have the same size, and ends its read with a header,
// so that few bytes are read twice.
func (s *Scanner) whole(h Header, limit int64) ([]byte, error) {
	if !s.holds(h.Position, h.Size) {
		if s.chunk = int(max((walkChunk-batch.HeaderSize)/h.Size, 1)*h.Size) + batch.HeaderSize; s.chunk > len(s.buf) {
			s.buf, s.n = make([]byte, s.chunk+min(s.chunk/4, walkChunk)), 0
		}
	}
	data, err := s.bytes(h.Position, int(h.Size), limit)
	s.chunk = firstChunk
	return data, err
}

// BadBatch returns an *Error for the batch at position. The formatted text completes the phrase "the batch has".
func (s *Scanner) BadBatch(position int64, kind error, format string, args ...any) error {
	return Errorf(s.path, position, kind, format, args...)
}

// Errorf is like Scanner.BadBatch for any file.
func Errorf(path string, position int64, kind error, format string, args ...any) error {
	return &Error{kind: kind, File: path, Position: position, what: fmt.Sprintf(format, args...)}
}

// RawHeader returns the header bytes of the batch that Next has just read. They are valid until the next read.
func (s *Scanner) RawHeader(h Header) batch.View {
	return batch.View(s.buf[h.Position-s.at:][:batch.HeaderSize:batch.HeaderSize])
}

// bytes returns the n bytes at position. n must not exceed the size of the Scanner's buffer.
func (s *Scanner) bytes(position int64, n int, limit int64) ([]byte, error) {
	if limit-position < int64(n) {
		return nil, s.BadBatch(position, batch.ErrShort, "only %d of %d bytes", limit-position, n)
	}
	if !s.holds(position, int64(n)) {
		got, err := s.f.ReadAt(s.buf[:min(int64(max(s.chunk, n)), limit-position)], position)
		if err != nil && !errors.Is(err, io.EOF) {
			s.n = 0
			return nil, fmt.Errorf("read the batch at position %d of %s: %w", position, s.path, err)
		}
		s.at, s.n = position, got
		if got < n {
			return nil, s.BadBatch(position, batch.ErrShort, "only %d of %d bytes", got, n)
		}
	}
	i := position - s.at
	return s.buf[i : i+int64(n) : i+int64(n)], nil
}

// Positions of the checksums in a batch, and of the data that they cover.
const (
	crcAt         = 17
	crcFrom       = 21
	legacyCRCAt   = 12
	legacyCRCFrom = 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ChecksumMatches reports whether data is exactly one batch according to its checksum, which does not cover the length field. data must contain a
// complete header.
func ChecksumMatches(data []byte) bool {
	return crc32.Checksum(data[crcFrom:], castagnoli) == binary.BigEndian.Uint32(data[crcAt:])
}

// CheckCRC verifies the checksum of the batch that Next has just read. It uses only the Scanner's buffer, regardless of the batch's length field.
func (s *Scanner) CheckCRC(h Header) error {
	want, got, err := s.sum(h, crcAt, crcFrom, castagnoli)
	if err == nil && want != got {
		err = s.BadBatch(h.Position, batch.ErrCorrupt, "a checksum mismatch: computed %08x, stored %08x (offset %d)", got, want, h.Base)
	}
	return err
}

// legacy reports whether the bytes have a valid checksum in a format older than v2, which distinguishes a real message from garbage.
func (s *Scanner) legacy(h Header, limit int64) bool {
	if h.Size < batch.LogOverhead+14 || h.End() > limit {
		return false
	}
	want, got, err := s.sum(h, legacyCRCAt, legacyCRCFrom, crc32.IEEETable)
	return err == nil && want == got
}

func (s *Scanner) sum(h Header, at, from int64, table *crc32.Table) (want, got uint32, err error) {
	raw, err := s.bytes(h.Position+at, 4, h.End())
	if err != nil {
		return 0, 0, err
	}
	want = binary.BigEndian.Uint32(raw)
	for position := h.Position + from; position < h.End(); {
		n := min(h.End()-position, int64(len(s.buf)))
		if have := s.at + int64(s.n) - position; have > 0 && have < n && position >= s.at {
			n = have // Use the buffered bytes first.
		}
		raw, err := s.bytes(position, int(n), h.End())
		if err != nil {
			return 0, 0, err
		}
		got = crc32.Update(got, table, raw)
		position += n
	}
	return want, got, nil
}

// Error describes an invalid batch in a file.
type Error struct {
	kind     error // batch.ErrCorrupt, ErrShort or ErrMagic
	File     string
	Position int64
	what     string
}

// Error describes the batch and its defect.
func (e *Error) Error() string {
	return fmt.Sprintf("%v: the batch at position %d of %s has %s", e.kind, e.Position, e.File, e.what)
}

// Unwrap returns batch.ErrCorrupt, batch.ErrShort or batch.ErrMagic.
func (e *Error) Unwrap() error { return e.kind }

// ErrLegacy marks messages in a format older than v2, which the broker neither reads nor discards.
var ErrLegacy = errors.New("partition contains messages in a format older than v2; rewrite them with an Apache Kafka 3.x broker first")

// LegacyError classifies a batch whose magic byte indicates an old format. It returns ErrLegacy if the batch is a valid message in that format, and a
// corruption error otherwise.
func (s *Scanner) LegacyError(h Header, size int64, err error) error {
	if s.legacy(h, size) {
		return fmt.Errorf("%w: %w", ErrLegacy, err)
	}
	return s.BadBatch(h.Position, batch.ErrCorrupt, "a pre-v2 magic byte but no valid pre-v2 checksum")
}

// IsCorrupt reports whether err means that stored bytes are not a valid batch.
func IsCorrupt(err error) bool {
	return errors.Is(err, batch.ErrCorrupt) || errors.Is(err, batch.ErrShort) || errors.Is(err, batch.ErrMagic)
}

// Scanner returns the Walker's Scanner, which does not verify the records.
func (w *Walker) Scanner() *Scanner { return w.scan }
