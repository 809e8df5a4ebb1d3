package batch

import (
	"errors"
	"fmt"
	"io"
)

// Outline describes a record without its key and value bytes.
type Outline struct {
	// TimestampDelta (ms) and OffsetDelta are relative to the batch's base timestamp and
	// base offset.
	TimestampDelta int64
	OffsetDelta    int32
	// KeySize and ValueSize are in bytes, or -1 for null.
	KeySize, ValueSize int
}

// Outlines calls visit for each record of a stored batch, compressed or not, until visit returns false. It is for callers that search or count
// records. It accepts every batch that Validate accepts, and streams a batch that decompresses to more than DefaultInflateLimit. It returns
// ErrTooLarge if the batch decompresses to more than MaxInflated. It returns ErrCorrupt for a malformed record, after visiting the records before it.
// It does not verify the CRC.
//
// visit must not block. It holds one of the GOMAXPROCS decompression slots, which are shared with Produce requests.
func (v View) Outlines(visit func(Outline) bool) error {
	if v.Codec() == None {
		return v.outlinesIn(v[HeaderSize:], visit)
	}
	s := borrowScratch()
	defer s.release()
	var err error
	s.buf, err = inflate(v.Codec(), s.buf[:0], v[HeaderSize:], DefaultInflateLimit)
	if err == nil {
		return v.outlinesIn(s.buf, visit)
	}
	if errors.Is(err, ErrTooLarge) {
		s.buf = nil
		err = v.streamOutlines(visit)
	}
	if err != nil {
		return fmt.Errorf("read the records of the batch at offset %d (%s, %d bytes): %w", v.BaseOffset(), v.Codec(), v.Size(), err)
	}
	return nil
}

func (v View) outlinesIn(records []byte, visit func(Outline) bool) error {
	it := v.RecordsIn(records)
	for it.Next() {
		r := it.Record()
		if !visit(Outline{r.TimestampDelta, r.OffsetDelta, sizeOf(r.Key), sizeOf(r.Value)}) {
			return nil
		}
	}
	return it.Err()
}

func sizeOf(b []byte) int {
	if b == nil {
		return -1
	}
	return len(b)
}

func (v View) streamOutlines(visit func(Outline) bool) error {
	if v.Codec() == Snappy { // the whole batch may be a single block
		largeBatchSlot <- struct{}{}
		defer func() { <-largeBatchSlot }()
	}
	in, err := newInflater(v.Codec(), v[HeaderSize:])
	if err != nil {
		return err
	}
	defer in.Close()
	s := newRecordStream(in, MaxInflated)
	for i := range v.Count() {
		o, err := s.next()
		if err != nil {
			return fmt.Errorf("record %d: %w", i, s.classify(err))
		}
		if o.OffsetDelta < 0 || o.OffsetDelta > v.lastOffsetDelta() {
			return fmt.Errorf("%w: record %d has offset delta %d, which is outside the batch", ErrCorrupt, i, o.OffsetDelta)
		}
		if !visit(o) {
			return nil
		}
	}
	switch _, err := s.r.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: trailing bytes after the last record", ErrCorrupt)
	case !errors.Is(err, io.EOF):
		return s.classify(err)
	}
	return nil
}
