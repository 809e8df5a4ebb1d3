package batch

import (
	"errors"
	"fmt"
	"hash/crc32"

	"kvorum/internal/kafka"
)

// Verifier verifies the header and the CRC of every batch in a stream that arrives in chunks of any size. It retains only one header, so a corrupt length
// cannot cause a large allocation. The zero value is ready to use. It must not be used after an error.
type Verifier struct {
	header [HeaderSize]byte
	// start is the position of the current batch in the stream. seen counts its bytes so far, and size is valid once its header is complete.
	start, seen, size int64
	sum               uint32
	end               kafka.Offset
}

// Add verifies the next chunk. It fails with ErrMagic or ErrCorrupt.
func (c *Verifier) Add(data []byte) error {
	header := View(c.header[:])
	for len(data) > 0 {
		if c.seen < HeaderSize {
			n := copy(header[c.seen:], data)
			if data, c.seen = data[n:], c.seen+int64(n); c.seen < HeaderSize {
				return nil
			}
			_, _, err := Next(header)
			if errors.Is(err, ErrShort) { // The length is valid, and the records follow.
				err = header.validateHeader()
			}
			if err != nil {
				return c.errorAt(err)
			}
			c.size, c.sum = LogOverhead+int64(header.i32(offLength)), crc32.Checksum(header[offAttributes:], castagnoli)
		}
		n := min(int64(len(data)), c.size-c.seen)
		c.sum = crc32.Update(c.sum, castagnoli, data[:n])
		if data, c.seen = data[n:], c.seen+n; c.seen < c.size {
			return nil
		}
		if err := header.compareCRC(c.sum); err != nil {
			return c.errorAt(err)
		}
		c.start, c.seen = c.start+c.size, 0
		c.end = header.EndOffset()
	}
	return nil
}

// EndOffset returns the offset after the last batch that has been verified, or 0.
func (c *Verifier) EndOffset() kafka.Offset { return c.end }

// Finish fails with ErrShort if the stream has ended inside a batch.
func (c *Verifier) Finish() error {
	if c.seen > 0 {
		return c.errorAt(ErrShort)
	}
	return nil
}

func (c *Verifier) errorAt(err error) error { return fmt.Errorf("position %d: %w", c.start, err) }
