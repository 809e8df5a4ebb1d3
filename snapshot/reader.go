package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// Reader reads one snapshot sequentially. It holds one batch in memory, of at most batch.MaxMetadataSize. The records can be trusted only after Next
// has returned false and Err is nil, because only the footer, followed by the end of the file, proves that the snapshot is complete.
type Reader struct {
	in     *bufio.Reader
	close  func() error
	header Header
	epoch  kafka.LeaderEpoch

	next   kafka.Offset // next offset within the file
	buf    []byte
	view   batch.View
	it     batch.MetadataIter
	inside bool // whether the iterator it is valid for view
	footer bool
	err    error
}

// NewReader starts reading a snapshot and validates its header.
func NewReader(r io.Reader) (*Reader, error) {
	s := &Reader{in: bufio.NewReaderSize(r, 64<<10), close: func() error { return nil }}
	v, err := s.batch()
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: the file is empty", ErrCorrupt)
	}
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	s.epoch = v.Epoch()
	if s.header, err = parseHeader(v); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return s, nil
}

// OpenFile opens the snapshot file at path for reading.
func OpenFile(fsys vfs.FS, path string) (*Reader, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	r, err := NewReader(f)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	r.close = f.Close
	return r, nil
}

// Close closes the reader and invalidates the bytes that it has returned.
func (s *Reader) Close() error { return s.close() }

// Header returns the contents of the first batch.
func (s *Reader) Header() Header { return s.header }

// Epoch returns the leader epoch of the batches, which is the epoch in the snapshot ID.
func (s *Reader) Epoch() kafka.LeaderEpoch { return s.epoch }

// CheckID returns ErrCorrupt if the first batch shows that the snapshot has another ID.
func (s *Reader) CheckID(id kafka.EpochOffset) error {
	switch end := s.header.EndOffset; {
	case s.epoch != id.Epoch:
		return fmt.Errorf("%w: its batches have unexpected epoch %d", ErrCorrupt, s.epoch)
	case end != 0 && end != id.Offset:
		return fmt.Errorf("%w: it has the contents of the snapshot at offset %d", ErrCorrupt, end)
	}
	return nil
}

// NextBatch advances to the next data batch. It returns false after the footer or on error.
func (s *Reader) NextBatch() bool {
	s.inside = false
	if s.err != nil || s.footer {
		return false
	}
	v, err := s.batch()
	switch {
	case errors.Is(err, io.EOF):
		s.err = fmt.Errorf("%w: the file ends after record %d without a footer", ErrCorrupt, s.next-1)
	case err != nil:
		s.err = err
	case v.Epoch() != s.epoch:
		s.err = fmt.Errorf("%w: batch at offset %d has epoch %d, but earlier batches have epoch %d", ErrCorrupt, v.BaseOffset(), v.Epoch(), s.epoch)
	case v.Control():
		s.end(v)
	default:
		s.view, s.it, s.inside = v, v.MetadataRecords(), true
	}
	return s.inside
}

// end validates the footer and checks that nothing follows it.
func (s *Reader) end(v batch.View) {
	if s.err = checkFooter(v); s.err != nil {
		return
	}
	s.footer = true
	if _, err := s.in.ReadByte(); err == nil {
		s.err = fmt.Errorf("%w: trailing bytes after the footer", ErrCorrupt)
	} else if !errors.Is(err, io.EOF) {
		s.err = err
	}
}

// Next advances to the next record, crossing batch boundaries as needed.
func (s *Reader) Next() bool {
	for {
		if s.inside && s.it.Next() {
			return true
		}
		if s.inside && s.it.Err() != nil {
			s.err = fmt.Errorf("%w: %w", ErrCorrupt, s.it.Err())
		}
		if !s.NextBatch() {
			return false
		}
	}
}

// Value returns the encoded value of the current record. It is valid until the next call to Next.
func (s *Reader) Value() []byte { return s.it.Value() }

// Offset returns the offset of the current record within the file.
func (s *Reader) Offset() kafka.Offset { return s.it.Offset() }

// Err returns the error that stopped the iteration, or nil at the end of the snapshot. The error wraps ErrCorrupt unless it is an I/O error.
func (s *Reader) Err() error {
	if s.err != nil {
		return fmt.Errorf("read snapshot: %w", s.err)
	}
	return nil
}

// Verify reads to the end and returns the first error.
func (s *Reader) Verify() error {
	for s.Next() {
	}
	return s.Err()
}

// batch reads one whole batch and validates everything except its records. It returns io.EOF if the file ends at a batch boundary.
func (s *Reader) batch() (batch.View, error) {
	head, err := s.in.Peek(batch.LogOverhead)
	if len(head) == 0 && errors.Is(err, io.EOF) {
		return nil, io.EOF
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: the file is truncated at record %d", ErrCorrupt, s.next)
	}
	size := int64(int32(binary.BigEndian.Uint32(head[8:]))) + batch.LogOverhead
	if size < batch.HeaderSize || size > batch.MaxMetadataSize {
		return nil, fmt.Errorf("%w: invalid batch size of %d bytes at record %d", ErrCorrupt, size, s.next)
	}
	if s.buf, err = readGrowing(s.buf[:0], s.in, int(size)); err != nil {
		return nil, err
	}
	v, _, err := batch.Next(s.buf)
	if err == nil {
		err = v.CheckCRC()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if v.BaseOffset() != s.next {
		return nil, fmt.Errorf("%w: batch has offset %d, expected %d", ErrCorrupt, v.BaseOffset(), s.next)
	}
	s.next = v.EndOffset()
	return v, nil
}

// readGrowing reads size bytes into dst incrementally, so that a corrupt size cannot cause a large allocation.
func readGrowing(dst []byte, in io.Reader, size int) ([]byte, error) {
	const step = 256 << 10
	for len(dst) < size {
		n := min(step, size-len(dst))
		start := len(dst)
		dst = append(dst, make([]byte, n)...)
		if _, err := io.ReadFull(in, dst[start:]); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return dst, fmt.Errorf("%w: the file is truncated", ErrCorrupt)
		} else if err != nil {
			return dst, err
		}
	}
	return dst, nil
}
