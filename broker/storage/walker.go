package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// header contains the fields that are read from a batch header.
type header struct {
	position     int64 // position in the segment file
	size         int64
	base, last   kafka.Offset
	epoch        kafka.LeaderEpoch
	maxTimestamp int64
}

// end returns the position after the batch.
func (h header) end() int64 { return h.position + h.size }

// walker reads batch headers sequentially. It reads many small batches with one call, and only the header of a large batch.
type walker struct {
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
	// walkChunk is the size of later reads if the batches are small.
	walkChunk = 8 << 10
	// checkChunk is the read size of a scan that also reads the records.
	checkChunk = 256 << 10
)

var walkers = sync.Pool{New: func() any { return &walker{buf: make([]byte, walkChunk)} }}

// walk returns a pooled walker for the batch headers of f. The caller must call done.
func walk(f vfs.File, path string) *walker {
	w := walkers.Get().(*walker)
	w.f, w.path, w.n, w.chunk = f, path, 0, firstChunk
	return w
}

// walkFull returns a walker for reading entire batches of f. It is not pooled, so the caller must not call done.
func walkFull(f vfs.File, path string) *walker {
	return &walker{f: f, path: path, buf: make([]byte, checkChunk), chunk: checkChunk}
}

func (w *walker) done() {
	w.f = nil
	walkers.Put(w)
}

// next reads the header of the batch at position. limit is the end of the complete batches in the file. A batch that extends beyond limit is an
// error.
func (w *walker) next(position, limit int64) (header, error) {
	raw, err := w.bytes(position, batch.HeaderSize, limit)
	if err != nil {
		return header{}, err
	}
	v := batch.View(raw)
	h := header{
		position: position, size: batch.LogOverhead + int64(int32(binary.BigEndian.Uint32(raw[8:]))),
		base: v.BaseOffset(), last: v.LastOffset(), epoch: v.Epoch(), maxTimestamp: v.MaxTimestamp(),
	}
	switch {
	case raw[16] < 2:
		return h, w.badBatch(position, batch.ErrMagic, "magic byte %d", raw[16])
	case raw[16] > 2:
		return h, w.badBatch(position, batch.ErrCorrupt, "magic byte %d", raw[16])
	case h.size < batch.HeaderSize:
		return h, w.badBatch(position, batch.ErrCorrupt, "an invalid length of %d bytes", h.size)
	case h.base < 0 || h.last < h.base || h.last == math.MaxInt64:
		return h, w.badBatch(position, batch.ErrCorrupt, "an invalid offset range %d to %d", h.base, h.last)
	case h.end() > limit:
		return h, w.badBatch(position, batch.ErrShort, "a length of %d bytes, but only %d remain", h.size, limit-position)
	}
	if h.size < int64(len(w.buf))/2 {
		w.chunk = len(w.buf)
	}
	return h, nil
}

func (w *walker) badBatch(position int64, kind error, format string, args ...any) error {
	return &batchError{kind: kind, file: w.path, position: position, what: fmt.Sprintf(format, args...)}
}

// view returns the header of the batch that next has just read, as a batch without records. A control batch is read in full, because its record is
// needed.
func (w *walker) view(h header) (batch.View, error) {
	raw := w.buf[h.position-w.at:]
	v := batch.View(raw[:batch.HeaderSize:batch.HeaderSize])
	if !v.Control() {
		return v, nil
	}
	if h.size > walkChunk {
		return nil, w.badBatch(h.position, batch.ErrCorrupt, "oversized control records (%d bytes)", h.size)
	}
	raw, err := w.bytes(h.position, int(h.size), h.end())
	if err != nil {
		return nil, err
	}
	if v, _, err = batch.Next(raw); err == nil {
		err = v.CheckCRC() // The marker determines what read_committed consumers see.
	}
	if err != nil {
		return nil, w.badBatch(h.position, batch.ErrCorrupt, "an invalid transaction marker: %v", err)
	}
	return v, nil
}

// bytes returns the n bytes at position. n must not exceed the size of the walker's buffer.
func (w *walker) bytes(position int64, n int, limit int64) ([]byte, error) {
	if limit-position < int64(n) {
		return nil, w.badBatch(position, batch.ErrShort, "only %d of %d bytes", limit-position, n)
	}
	if w.n == 0 || position < w.at || position+int64(n) > w.at+int64(w.n) {
		got, err := w.f.ReadAt(w.buf[:min(int64(max(w.chunk, n)), limit-position)], position)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("read the batch at position %d of %s: %w", position, w.path, err)
		}
		w.at, w.n = position, got
		if got < n {
			return nil, w.badBatch(position, batch.ErrShort, "only %d of %d bytes", got, n)
		}
	}
	i := position - w.at
	return w.buf[i : i+int64(n) : i+int64(n)], nil
}

// Positions of the checksums in a batch, and of the data that they cover.
const (
	crcAt         = 17
	crcFrom       = 21
	legacyCRCAt   = 12
	legacyCRCFrom = 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checkCRC verifies the checksum of the batch that next has just read. It uses only the walker's buffer, regardless of the batch's length field.
func (w *walker) checkCRC(h header) error {
	want, got, err := w.sum(h, crcAt, crcFrom, castagnoli)
	if err == nil && want != got {
		err = w.badBatch(h.position, batch.ErrCorrupt, "a checksum mismatch: computed %08x, stored %08x (offset %d)", got, want, h.base)
	}
	return err
}

// legacy reports whether the bytes have a valid checksum in a format older than v2, which distinguishes a real message from garbage.
func (w *walker) legacy(h header, limit int64) bool {
	if h.size < batch.LogOverhead+14 || h.end() > limit {
		return false
	}
	want, got, err := w.sum(h, legacyCRCAt, legacyCRCFrom, crc32.IEEETable)
	return err == nil && want == got
}

func (w *walker) sum(h header, at, from int64, table *crc32.Table) (want, got uint32, err error) {
	raw, err := w.bytes(h.position+at, 4, h.end())
	if err != nil {
		return 0, 0, err
	}
	want = binary.BigEndian.Uint32(raw)
	for position := h.position + from; position < h.end(); {
		n := min(h.end()-position, int64(len(w.buf)))
		if have := w.at + int64(w.n) - position; have > 0 && have < n && position >= w.at {
			n = have // Use the buffered bytes first.
		}
		raw, err := w.bytes(position, int(n), h.end())
		if err != nil {
			return 0, 0, err
		}
		got = crc32.Update(got, table, raw)
		position += n
	}
	return want, got, nil
}
