package unstable

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
)

// The framing of Pebble's WAL and manifest (its package record). Pebble's own reader cannot continue within a block after an invalid chunk.
const (
	recordBlockSize = 32 << 10
	// A header has a checksum, a length and a type. In a WAL, the file's number follows, because the files are reused.
	manifestHeaderSize, walHeaderSize = 7, 11
	// The four chunk types of each format are full, first, middle and last.
	manifestFullChunk, walFullChunk = 1, 5
	checksumMask                    = 0xa282ead8
)

// recordFile is the contents of a WAL or a manifest.
type recordFile struct {
	data []byte
	wal  uint32 // the number of a WAL, or 0 for a manifest
}

func (f recordFile) format() (headerSize int, fullChunk byte) {
	if f.wal == 0 {
		return manifestHeaderSize, manifestFullChunk
	}
	return walHeaderSize, walFullChunk
}

// chunk returns the size of the valid chunk at a position, or 0, and whether the chunk starts a record.
func (f recordFile) chunk(at int) (size int, starts bool) {
	le, b := binary.LittleEndian, f.data[at:]
	header, full := f.format()
	if len(b) < header || b[6] < full || b[6] > full+3 || f.wal != 0 && le.Uint32(b[7:]) != f.wal {
		return 0, false
	}
	size = header + int(le.Uint16(b[4:]))
	if size > len(b) || le.Uint32(b) != bits.RotateLeft32(crc32.Checksum(b[6:size], castagnoli), 17)+checksumMask {
		return 0, false
	}
	return size, b[6] <= full+1
}

// verifyRecords fails if a record starts after an invalid chunk. Each record is durable before the next one is written, so a torn write can affect only
// the last record.
func verifyRecords(f recordFile) error {
	header, _ := f.format()
	end := 0
	for end < len(f.data) {
		size, _ := f.chunk(end)
		if size == 0 {
			break
		}
		end += size
		if padding := recordBlockSize - end%recordBlockSize; padding < header {
			end += padding
		}
	}
	for at := end + 1; at < len(f.data); at++ {
		if _, starts := f.chunk(at); starts {
			return fmt.Errorf("the record at byte %d is invalid, but is not the last one", end)
		}
	}
	return nil
}
