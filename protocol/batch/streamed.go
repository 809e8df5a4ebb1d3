package batch

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"kvorum/protocol/errcode"
)

// largeBatchSlot is a semaphore with one slot. It ensures that only one batch that decompresses to more than DefaultInflateLimit is held in memory at
// a time, for example to recompress it.
var largeBatchSlot = make(chan struct{}, 1)

// validateLarge is the part of Validate for batches that are too large to decompress in memory. It validates the records as a stream.
func (r *Rules) validateLarge(w *recordCheck, limit int) (Produced, error) {
	v := w.view
	in, err := newInflater(v.Codec(), v[HeaderSize:])
	if err != nil {
		return Produced{}, rejectInflate(err)
	}
	defer in.Close()
	if rejection := w.checkStreamed(in, limit); rejection != nil {
		return Produced{}, rejection
	}
	if !w.misnumbered && (r.KeepCodec || r.Compression.Codec == v.Codec()) {
		return w.stamp(v, false), nil
	}
	largeBatchSlot <- struct{}{}
	defer func() { <-largeBatchSlot }()
	inflated, err := inflate(v.Codec(), nil, v[HeaderSize:], limit)
	if err != nil {
		return Produced{}, rejectInflate(err)
	}
	if w.misnumbered || v.LogAppendTime() {
		return r.rewrite(w, inflated)
	}
	return r.rebuild(w, inflated)
}

// checkStreamed is like check, for a stream of at most limit bytes.
func (w *recordCheck) checkStreamed(in io.Reader, limit int) *Rejection {
	w.maxTimestamp = noTimestamp
	s := newRecordStream(in, limit)
	for i := range w.view.Count() {
		o, err := s.next()
		switch {
		case w.rules.recordTooLarge(s.size):
			return rejectRecordSize(s.size, w.rules.MaxRecordSize)
		case s.overLimit():
			return rejectInflate(tooLarge(limit))
		case errors.Is(err, errMalformed), errors.Is(err, io.EOF):
			return w.malformed(i)
		case err != nil:
			return rejectInflate(s.classify(err))
		}
		w.misnumbered = w.misnumbered || o.OffsetDelta != i
		timestamp := w.view.BaseTimestamp() + o.TimestampDelta
		if w.view.LogAppendTime() {
			timestamp = w.view.MaxTimestamp() // as in Apache Kafka's DefaultRecord.readFrom
		}
		if timestamp > w.maxTimestamp {
			w.maxTimestamp, w.maxTimestampDelta = timestamp, i
		}
		w.checkRules(i, timestamp, o.KeySize >= 0)
	}
	switch _, err := s.r.ReadByte(); {
	case err == nil:
		return reject(errcode.InvalidRecord, "trailing bytes after the %d records that the batch declares", w.view.Count())
	case !errors.Is(err, io.EOF):
		return rejectInflate(s.classify(err))
	}
	return w.rejection()
}

// recordStream reads records without keeping them in memory.
type recordStream struct {
	r       *bufio.Reader
	limited *io.LimitedReader // the source of r
	limit   int
	size    int64 // declared size of the current record
	left    int64 // unread bytes of the current record
}

// newRecordStream returns a stream that reads at most limit bytes of records.
func newRecordStream(in io.Reader, limit int) *recordStream {
	limited := &io.LimitedReader{R: in, N: int64(limit) + 1}
	return &recordStream{r: bufio.NewReaderSize(limited, 64<<10), limited: limited, limit: limit}
}

// overLimit reports whether the stream has exceeded its limit.
func (s *recordStream) overLimit() bool { return s.limited.N <= 0 }

// classify converts a stream error to ErrTooLarge or ErrCorrupt.
func (s *recordStream) classify(err error) error {
	switch {
	case s.overLimit():
		return tooLarge(s.limit)
	case errors.Is(err, ErrTooLarge), errors.Is(err, ErrCorrupt):
		return err
	}
	return corrupt(err)
}

// errMalformed means that the lengths in a record are inconsistent.
var errMalformed = errors.New("malformed record")

// next validates and skips one record. It is the streaming version of anyRecord.
func (s *recordStream) next() (o Outline, err error) {
	s.size, err = binary.ReadVarint(s.r)
	if s.left = s.size; err == nil && s.left <= 0 {
		err = errMalformed
	}
	if err == nil {
		_, err = s.ReadByte() // attributes, which have no defined bits
	}
	if err == nil {
		o.TimestampDelta, err = binary.ReadVarint(s)
	}
	var offsetDelta, key, value int64
	if err == nil {
		offsetDelta, err = binary.ReadVarint(s)
	}
	if err == nil && offsetDelta != int64(int32(offsetDelta)) {
		err = errMalformed
	}
	if err == nil {
		key, err = s.skip(-1)
	}
	if err == nil {
		value, err = s.skip(-1)
	}
	if err == nil {
		err = s.headers()
	}
	if err == nil && s.left != 0 {
		err = errMalformed
	}
	o.OffsetDelta, o.KeySize, o.ValueSize = int32(offsetDelta), int(key), int(value)
	return o, err
}

func (s *recordStream) headers() error {
	n, err := binary.ReadVarint(s)
	if err != nil {
		return err
	}
	if n < 0 || n > s.left {
		return errMalformed
	}
	for range n {
		if _, err := s.skip(0); err != nil { // the key must not be null
			return err
		}
		if _, err := s.skip(-1); err != nil {
			return err
		}
	}
	return nil
}

// ReadByte reads a byte of the current record. It lets binary.ReadVarint read from s.
func (s *recordStream) ReadByte() (byte, error) {
	if s.left == 0 {
		return 0, errMalformed
	}
	s.left--
	return s.r.ReadByte()
}

// skip reads a length and skips that many bytes. minLength is -1 if the field is nullable.
func (s *recordStream) skip(minLength int64) (length int64, err error) {
	length, err = binary.ReadVarint(s)
	if err != nil {
		return 0, err
	}
	if length < minLength || length > s.left {
		return 0, errMalformed
	}
	n := max(length, 0)
	s.left -= n
	_, err = s.r.Discard(int(n)) // n is less than 2 GiB, because MaxInflated is reached first
	return length, err
}

// newInflater returns a reader for the decompressed records of a batch. It needs little memory, except for zstd, whose frames declare their window
// size, and for snappy with a single block.
func newInflater(codec Codec, src []byte) (io.ReadCloser, error) {
	switch codec {
	case Gzip:
		r, err := gzip.NewReader(bytes.NewReader(src))
		if err != nil {
			return nil, corrupt(err)
		}
		return r, nil
	case Zstd:
		r, err := zstd.NewReader(bytes.NewReader(src), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, corrupt(err)
		}
		return r.IOReadCloser(), nil
	case LZ4:
		f := lz4Frame{src: src}
		if err := f.header(); err != nil {
			return nil, err
		}
		return io.NopCloser(&blocks{next: f.next}), nil
	case Snappy:
		s := newSnappyBlocks(src)
		return io.NopCloser(&blocks{next: func(dst []byte) ([]byte, error) {
			block, err := s.next()
			if err != nil {
				return dst, err
			}
			return inflateSnappyBlock(dst, block, MaxInflated)
		}}), nil
	}
	return nil, fmt.Errorf("%w: cannot decompress %s", ErrCorrupt, codec)
}

// blocks adapts a block decoder to an io.Reader. next appends one block to dst, or returns io.EOF after the last one.
type blocks struct {
	next      func(dst []byte) ([]byte, error)
	buf, rest []byte
}

// Read implements io.Reader.
func (b *blocks) Read(p []byte) (n int, err error) {
	for len(b.rest) == 0 {
		if b.buf, err = b.next(b.buf[:0]); err != nil {
			return 0, err
		}
		b.rest = b.buf
	}
	n = copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// next decompresses one block. It does not verify the content checksum, which Apache Kafka also ignores.
func (f *lz4Frame) next(dst []byte) ([]byte, error) {
	block, stored, err := f.block()
	if err != nil {
		return dst, err
	}
	if block == nil {
		return dst, io.EOF
	}
	return f.inflate(dst, block, stored, f.maxBlock)
}
