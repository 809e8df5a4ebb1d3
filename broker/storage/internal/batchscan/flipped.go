package batchscan

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"kvorum/protocol/batch"
)

// sectorSize is the smallest unit in which a power loss discards writes.
const sectorSize = 512

// HasFlippedByte reports whether the bytes from the cursor up to a position are one batch in which the CRC shows at most one wrong byte. A power loss does
// not explain that, because it replaces the rest of a sector with zeros or with older data. If in doubt, the result is false.
func (w *Walker) HasFlippedByte(end int64) bool {
	if n := end - w.Position; n < batch.HeaderSize || n > maxBuffered {
		return false
	}
	data := make([]byte, end-w.Position)
	if n, _ := w.File.ReadAt(data, w.Position); n < len(data) {
		return false
	}
	const offsetSize = 8
	zeroTail := len(data) - len(bytes.TrimRight(data, "\x00")) // A write that has ended early leaves zeros too.
	for from, to := 0, int(sectorSize-w.Position%sectorSize); to <= len(data); from, to = to, to+sectorSize {
		if to <= offsetSize && batch.View(data).BaseOffset() == w.Offset { // A base offset starts with zeros.
			continue
		}
		if len(bytes.TrimLeft(data[from:to], "\x00")) == 0 {
			return false
		}
	}
	// A CRC is linear, so running the difference backward leaves only the wrong bits when it reaches their byte. The stored CRC counts as the last 4 bytes.
	diff := crc32.Checksum(data[crcFrom:], castagnoli) ^ binary.BigEndian.Uint32(data[crcAt:])
	for range 3 {
		diff = castagnoli[byte(diff)] ^ diff>>8
	}
	for back := range len(data) - crcAt {
		if diff <= 0xff {
			return back < crc32.Size || back >= crc32.Size+zeroTail
		}
		for range 8 {
			top := diff >> 31
			diff = (diff^top*crc32.Castagnoli)<<1 | top
		}
	}
	return false
}
