package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Payload size limits in bytes, by frame type.
const (
	// A hello has a cluster ID of up to 64 bytes and 60 bytes of numeric fields. A rejection adds one sentence.
	maxHelloFrame = 512
	// An exchange lists at most 15 controllers of 28 bytes each, plus a reason.
	maxExchangeFrame = 1024
	// Dragonboat fills a message batch up to 64 MiB, and the last entry may exceed that limit by 8 MiB of records plus its header.
	maxMessageFrame = 80 << 20
	// Dragonboat splits snapshots into 2 MiB chunks, each of which also carries the membership.
	maxChunkFrame = 3 << 20
)

// frameHeader is the size of the header before each payload: the payload's length and CRC-32C, both big endian. TLS protects against tampering.
// Without TLS, the checksum catches hardware corruption that the TCP checksum misses.
const frameHeader = 8

// frameStep limits how much memory is allocated ahead of the bytes received. Memory use therefore depends on what a peer sends, not on the length
// that it declares.
const frameStep = 1 << 20

var (
	errFrameLength   = errors.New("frame exceeds the size limit")
	errFrameChecksum = errors.New("frame checksum mismatch")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealFrame fills in the header of a frame whose payload starts at frameHeader.
func sealFrame(frame []byte) []byte {
	payload := frame[frameHeader:]
	binary.BigEndian.PutUint32(frame, uint32(len(payload)))
	binary.BigEndian.PutUint32(frame[4:], crc32.Checksum(payload, castagnoli))
	return frame
}

// readFrame reads one frame and returns its payload, which may be at most limit bytes. It reuses buf if buf is large enough. It returns io.EOF if the
// stream ends at a frame boundary.
func readFrame(r io.Reader, buf []byte, limit int) ([]byte, error) {
	var header [frameHeader]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(header[:])
	if uint64(length) > uint64(limit) {
		return nil, fmt.Errorf("%w: %d bytes declared, %d allowed", errFrameLength, length, limit)
	}
	buf = buf[:0]
	for n := int(length); len(buf) < n; {
		step := min(n-len(buf), max(frameStep, cap(buf)-len(buf)))
		at := len(buf)
		if cap(buf)-at < step {
			grown := make([]byte, at, min(n, max(2*at, at+step)))
			copy(grown, buf)
			buf = grown
		}
		buf = buf[:at+step]
		if _, err := io.ReadFull(r, buf[at:]); err != nil {
			return nil, fmt.Errorf("read %d of %d bytes of a frame: %w", at, n, noEOF(err))
		}
	}
	if crc32.Checksum(buf, castagnoli) != binary.BigEndian.Uint32(header[4:]) {
		return nil, errFrameChecksum
	}
	return buf, nil
}

// noEOF converts an EOF inside a frame to io.ErrUnexpectedEOF, so that callers do not mistake it for a clean close.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
