package batchscan

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// NoEnd is the end offset of a segment whose end is unknown.
const NoEnd = kafka.Offset(math.MaxInt64)

// ErrMisplaced is the kind of batch.ErrCorrupt for a batch that Segment.Misplaced has rejected.
var ErrMisplaced = fmt.Errorf("%w", batch.ErrCorrupt)

// Epochs is the leader epoch history of a log.
type Epochs interface {
	// Span returns the leader epoch at an offset, and the offset at which the next epoch starts, or NoEnd.
	Span(kafka.Offset) (kafka.LeaderEpoch, kafka.Offset)
}

// Segment is a segment file, and what its log knows about the batches in it.
type Segment struct {
	File vfs.File
	Path string
	// Size is where the last batch must end, and End is above the offsets of all batches.
	Size int64
	End  kafka.Offset
	// Dense is true if a gap that ends after SparseEnd is corruption. The cursor must then start at the end offset of the preceding batch.
	Dense     bool
	SparseEnd kafka.Offset
	// Epochs may be nil.
	Epochs Epochs
	// Indexed reports whether the offset index or a checkpoint confirms a batch. It may be nil.
	Indexed func(Header) bool
	// Misplaced reports whether the offset index contradicts a batch. It may be nil.
	Misplaced func(Header) bool
}

// Cursor is a boundary between two batches.
type Cursor struct {
	Position int64
	// Offset is above the offsets of the earlier batches, and at or below the offsets of the later ones.
	Offset kafka.Offset
}

// Walker verifies consecutive batches. The CRC covers neither the base offset nor the leader epoch, so it compares those with the neighboring batches, the
// offset index and the leader epoch history.
type Walker struct {
	Segment
	Cursor
	scan  *Scanner
	epoch kafka.LeaderEpoch // of the previous batch, or NoEpoch
	// epochEnd is the offset up to which later batches of that epoch need no lookup in the history.
	epochEnd kafka.Offset
}

const (
	// walkChunk is the read size for small batches. It is small enough for the bytes to stay in the CPU cache until they are used.
	walkChunk = 128 << 10
	// maxBuffered is the size up to which a batch is read only once. A larger one is buffered only after its CRC has confirmed its length.
	maxBuffered = 2 << 20
)

var walkScanners = sync.Pool{New: func() any { return &Scanner{buf: make([]byte, walkChunk)} }}

// Walk returns a Walker that starts at a batch boundary. The caller must call Release.
func Walk(s Segment, from Cursor) Walker {
	scan := walkScanners.Get().(*Scanner)
	scan.f, scan.path, scan.n, scan.chunk = s.File, s.Path, 0, firstChunk
	return Walker{Segment: s, Cursor: from, scan: scan, epoch: kafka.NoEpoch}
}

// Release returns the Walker's buffer to the pool.
func (w *Walker) Release() {
	if w.scan.f = nil; len(w.scan.buf) <= 2*maxBuffered {
		walkScanners.Put(w.scan)
	}
}

// Next verifies the batch at the cursor, and advances past it. The batch is valid until the next call. After an error, the cursor is unchanged.
func (w *Walker) Next() (Header, batch.View, error) { return w.next(w.Size) }

// Run is like Next, but also returns the intact batches up to position limit that the same read has buffered.
func (w *Walker) Run(limit int64) ([]byte, error) {
	first, _, err := w.next(limit)
	if err != nil {
		return nil, err
	}
	for w.Position < limit && w.scan.holdsBatch(w.Position) {
		if _, _, err := w.next(limit); err != nil {
			break // The next call returns the error.
		}
	}
	return w.scan.buf[first.Position-w.scan.at : w.Position-w.scan.at], nil
}

func (w *Walker) next(limit int64) (Header, batch.View, error) {
	s := w.scan
	if limit-w.Position <= walkChunk {
		s.chunk = walkChunk
	}
	h, err := s.NextInOrder(w.Cursor, limit, w.Size)
	switch {
	case err != nil:
	case h.Last >= w.End:
		err = BeyondEnd(w.Path, h, w.End)
	case w.Dense && h.Base > max(w.Offset, w.SparseEnd):
		err = s.BadBatch(h.Position, batch.ErrCorrupt, "base offset %d, but nothing explains the gap after offset %d", h.Base, w.Offset-1)
	case w.Misplaced != nil && w.Misplaced(h):
		err = s.BadBatch(h.Position, ErrMisplaced, "last offset %d, which contradicts the offset index", h.Last)
	case (h.Epoch != w.epoch || h.Base >= w.epochEnd) && w.hasWrongEpoch(h):
		err = s.BadBatch(h.Position, batch.ErrCorrupt, "leader epoch %d, which contradicts the leader epoch checkpoint at offset %d", h.Epoch, h.Base)
	case h.Size > maxBuffered:
		err = s.CheckCRC(h)
	}
	if err != nil {
		return h, nil, err
	}
	data, err := s.whole(h, limit)
	if err != nil {
		return h, nil, err
	}
	if !ChecksumMatches(data) {
		return h, nil, s.BadBatch(h.Position, batch.ErrCorrupt, "a checksum mismatch (offset %d)", h.Base)
	}
	w.Cursor, w.epoch = h.After(), h.Epoch
	return h, data, nil
}

// BeyondEnd returns the error for a batch that reaches the end offset of its segment.
func BeyondEnd(path string, h Header, end kafka.Offset) error {
	return Errorf(path, h.Position, batch.ErrCorrupt, "last offset %d, but the segment ends before offset %d", h.Last, end)
}

// hasWrongEpoch reports whether a batch contradicts the log's leader epoch history although the next batch does not. If several batches contradict it, the
// history is at fault, so the later batches of their epoch are accepted too.
func (w *Walker) hasWrongEpoch(h Header) bool {
	if w.Epochs == nil || h.Epoch == kafka.NoEpoch {
		return false
	}
	known, end := w.Epochs.Span(h.Base)
	if known != h.Epoch && known != kafka.NoEpoch {
		next, ok := w.scan.peek(h.End(), w.Size)
		if following, _ := w.Epochs.Span(next.Base); !ok || next.Epoch == following {
			return true
		}
	}
	w.epochEnd = end
	return false
}

// Skip advances past the batch that Next has rejected, to the next intact batch or to the end of the segment.
func (w *Walker) Skip() error {
	from := w.Cursor
	search := from.Position + 1
	if h, ok := w.scan.peek(from.Position, w.Size); ok {
		next, ok := w.scan.peek(h.End(), w.Size)
		switch {
		case !ok:
		case h.Base > from.Offset && next.Base <= h.Last && next.Base != from.Offset+h.Last+1-h.Base:
			search = next.Position + 1 // After a gap, either of two overlapping batches may have the wrong offset.
		case next.Base == from.Offset+h.Last+1-h.Base || next.Base == h.Last+1:
			if found, err := w.resume(next, from.Offset); found || err != nil {
				return err
			}
		}
	}
	for {
		h, found, err := w.findHeader(search, from.Offset)
		if err != nil {
			return err
		}
		if !found {
			w.Cursor = Cursor{w.Size, w.End}
			return nil
		}
		if end, long := w.chain(h); !long {
			search = end
			continue
		}
		if found, err = w.resume(h, from.Offset); found || err != nil {
			return err
		}
		search = h.Position + 1
	}
}

// resume moves the cursor to a batch if the batch is intact and starts after an offset.
func (w *Walker) resume(h Header, after kafka.Offset) (bool, error) {
	trial := *w
	trial.Cursor = Cursor{h.Position, after + 1}
	_, _, err := trial.Next()
	if err == nil {
		w.Cursor = Cursor{h.Position, h.Base}
	} else if IsCorrupt(err) {
		return false, nil
	}
	return err == nil, err
}

// findHeader returns the first plausible header from a position on whose batch starts after an offset.
func (w *Walker) findHeader(position int64, after kafka.Offset) (Header, bool, error) {
	const magicAt = 16
	s := w.scan
	for position+batch.HeaderSize <= w.Size {
		s.chunk = walkChunk
		if _, err := s.bytes(position, batch.HeaderSize, w.Size); errors.Is(err, batch.ErrShort) {
			break
		} else if err != nil {
			return Header{}, false, err
		}
		window := s.buf[position-s.at : s.n]
		starts := len(window) - batch.HeaderSize + 1
		i := bytes.IndexByte(window[magicAt:][:starts], 2)
		if i < 0 {
			position += int64(starts)
			continue
		}
		position += int64(i)
		if base := batch.View(window[i:]).BaseOffset(); base > after && base-after <= math.MaxInt32 {
			if h, ok := s.peek(position, w.Size); ok && h.Last < w.End {
				return h, true, nil
			}
		}
		position++
	}
	return Header{}, false, nil
}

// chain follows the headers after h. A record's value can contain valid batches, so a header counts only if its chain reaches an index entry or the end
// of the segment, or is longer than an ordinary record. Otherwise, search is where to look next.
func (w *Walker) chain(h Header) (search int64, long bool) {
	for start := h.Position; h.End() < w.Size && h.Position-start < maxBuffered && (w.Indexed == nil || !w.Indexed(h)); {
		next, ok := w.scan.peek(h.End(), w.Size)
		if !ok {
			return h.Position + 1, false
		}
		h = next
	}
	return 0, true
}
