package metadatalog

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// TornError reports that a segment's last batch is incomplete, because the writer crashed or the disk filled up. All earlier batches were read
// successfully.
type TornError struct {
	Offset   kafka.Offset // expected base offset of the torn batch
	Position int64        // in bytes, relative to where the reader started
	Err      error
}

// Error reports the offset and position of the torn batch.
func (e *TornError) Error() string {
	return fmt.Sprintf("segment is torn at offset %d, byte %d: %v", e.Offset, e.Position, e.Err)
}

// Unwrap returns the error from reading the torn batch.
func (e *TornError) Unwrap() error { return e.Err }

// nextBatches reads about maxBytes of batches starting at offset at, drops those that start at or after to, and returns the next offset to read.
func (v *View) nextBatches(at, to kafka.Offset, maxBytes int) ([]byte, kafka.Offset, error) {
	data, err := v.Read(at, maxBytes)
	if err != nil {
		return nil, at, err
	}
	size, next := 0, at
	for b, err := range batch.All(data) {
		if err != nil {
			return nil, at, fmt.Errorf("read batch at offset %d: %w", next, err)
		}
		if err := b.CheckCRC(); err != nil {
			return nil, at, err
		}
		if b.BaseOffset() >= to {
			break
		}
		size, next = size+b.Size(), b.EndOffset()
	}
	if size == 0 {
		return nil, at, fmt.Errorf("%w: no batch at offset %d, but the log ends at %d", ErrCorrupt, at, v.state.end)
	}
	return data[:size], next, nil
}

// Batches iterates over the batches of a .log segment or a .checkpoint file and verifies their checksums. A batch is valid only until the next
// iteration. Iteration stops after the first error, which is a *TornError if the file ends in the middle of a batch or in zeros, and batch.ErrCorrupt
// for other corruption. Only one batch, of at most batch.MaxMetadataSize, is in memory at a time. Batches does not check that offsets are contiguous.
func Batches(r io.Reader) iter.Seq2[batch.View, error] {
	return func(yield func(batch.View, error) bool) {
		in := &segmentReader{in: bufio.NewReaderSize(r, 64<<10)}
		var buf bytes.Buffer
		for {
			buf.Reset()
			err := in.next(&buf)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(batch.View(buf.Bytes()), nil) {
				return
			}
		}
	}
}

// segmentReader reads a .log file batch by batch.
type segmentReader struct {
	in       io.Reader
	end      kafka.Offset
	position int64
}

// next appends one complete, valid batch to dst. It returns io.EOF at a clean end of file. On error, dst is unchanged.
func (s *segmentReader) next(dst *bytes.Buffer) error {
	start := dst.Len()
	err := readBatch(s.in, dst)
	if err == nil {
		v := batch.View(dst.Bytes()[start:])
		if err = v.CheckCRC(); err == nil {
			s.position += int64(v.Size())
			s.end = v.EndOffset()
			return nil
		}
	}
	read := int64(dst.Len() - start)
	dst.Truncate(start)
	if errors.Is(err, io.EOF) && read == 0 {
		return io.EOF
	}
	zeroes, empty, rerr := onlyZeroes(s.in)
	switch {
	case rerr != nil:
		return fmt.Errorf("read segment at byte %d: %w", s.position+read, rerr)
	case empty, zeroes && errors.Is(err, errZeroHeader):
		return &TornError{Offset: s.end, Position: s.position, Err: err}
	}
	return fmt.Errorf("read batch at offset %d, byte %d: %w", s.end, s.position, err)
}

// onlyZeroes reads the rest of a segment and reports whether it is all zeros and whether it is empty.
func onlyZeroes(in io.Reader) (zeroes, empty bool, err error) {
	buf := make([]byte, 64<<10)
	empty = true
	for {
		n, err := in.Read(buf)
		empty = empty && n == 0
		if len(bytes.TrimLeft(buf[:n], "\x00")) > 0 {
			return false, false, nil
		}
		if errors.Is(err, io.EOF) {
			return true, empty, nil
		}
		if err != nil {
			return false, empty, err
		}
	}
}

// errZeroHeader is returned if there are zeros where a batch should start.
var errZeroHeader = fmt.Errorf("%w: zeroes instead of a batch", batch.ErrShort)

// readBatch appends one batch from in to dst. It returns io.EOF if in is exhausted, and batch.ErrShort if in ends in the middle of the batch. The
// declared length is limited to MaxMetadataSize, and memory is allocated only for bytes that are actually read.
func readBatch(in io.Reader, dst *bytes.Buffer) error {
	start := dst.Len()
	if err := copyExactly(dst, in, batch.HeaderSize); err != nil {
		return err
	}
	header := dst.Bytes()[start:]
	if len(bytes.TrimLeft(header, "\x00")) == 0 {
		return errZeroHeader
	}
	length := int64(int32(binary.BigEndian.Uint32(header[8:]))) + batch.LogOverhead
	if length < batch.HeaderSize || length > batch.MaxMetadataSize {
		return fmt.Errorf("%w: declared size of %d bytes", batch.ErrCorrupt, length)
	}
	if err := copyExactly(dst, in, length-batch.HeaderSize); err != nil {
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: no records after its header", batch.ErrShort)
		}
		return err
	}
	_, _, err := batch.Next(dst.Bytes()[start:])
	return err
}

// copyExactly copies n bytes. It returns io.EOF if there are no bytes, and batch.ErrShort if there are fewer than n.
func copyExactly(dst *bytes.Buffer, in io.Reader, n int64) error {
	got, err := io.CopyN(dst, in, n)
	if errors.Is(err, io.EOF) && got > 0 {
		return fmt.Errorf("%w: %d of %d bytes", batch.ErrShort, got, n)
	}
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return fmt.Errorf("read: %w", err)
}
