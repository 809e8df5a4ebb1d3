package object

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"kvorum/protocol/batch"
)

// checksumStart is the position in a record batch of the first byte that its CRC covers. The CRC is stored directly before it.
const checksumStart = 21

const magicPosition = 16

// batchCheck verifies the CRC of every record batch in a stream of chunks. It keeps only a header, so a corrupt length cannot cause a large allocation.
type batchCheck struct {
	header [batch.HeaderSize]byte
	// start is the position of the current batch in the segment. seen counts its bytes so far, and size is valid once its header is complete.
	start, seen, size int64
	sum               uint32
}

func (c *batchCheck) write(data []byte) error {
	for len(data) > 0 {
		if c.seen < batch.HeaderSize {
			n := copy(c.header[c.seen:], data)
			data, c.seen = data[n:], c.seen+int64(n)
			if c.seen < batch.HeaderSize {
				return nil
			}
			if _, _, err := batch.Next(c.header[:]); err != nil && !errors.Is(err, batch.ErrShort) {
				return corrupt("position %d of the segment: %w", c.start, err)
			}
			// batch.Next detects a later format only in a complete batch, and the CRC does not cover the magic byte.
			if magic := c.header[magicPosition]; magic != 2 {
				return corrupt("position %d of the segment: %w: magic %d", c.start, batch.ErrMagic, magic)
			}
			c.size = batch.LogOverhead + bigEndian(c.header[batch.LogOverhead-4:batch.LogOverhead])
			c.sum = crc32.Checksum(c.header[checksumStart:], castagnoli)
		}
		n := min(int64(len(data)), c.size-c.seen)
		c.sum = crc32.Update(c.sum, castagnoli, data[:n])
		if data, c.seen = data[n:], c.seen+n; c.seen < c.size {
			return nil
		}
		if stored := binary.BigEndian.Uint32(c.header[checksumStart-crc32.Size:]); stored != c.sum {
			return corrupt("position %d of the segment: %w: the checksum is %08x, but the stored checksum is %08x",
				c.start, batch.ErrCorrupt, c.sum, stored)
		}
		c.start, c.seen = c.start+c.size, 0
	}
	return nil
}

// finish fails if the stream ended inside a batch.
func (c *batchCheck) finish() error {
	if c.seen > 0 {
		return corrupt("position %d of the segment: %w", c.start, batch.ErrShort)
	}
	return nil
}
