package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/golang/snappy"
)

// The records of a snappy batch use one of two formats. Apache Kafka's clients and most others use the framing of snappy-java (the "xerial" format of
// SnappyOutputStream). Some versions of librdkafka and other clients send a single raw block, which SnappyInputStream also accepts.
//
// The framing starts with a 16-byte header: the magic number and two int32 versions. Each block that follows is an int32 length and a raw block. If
// streams were concatenated, the header may appear again between blocks.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const (
	xerialHeader = 16
	// xerialBlock is the block size of SnappyOutputStream.
	xerialBlock = 32 << 10
	// snappyRatio is an upper bound on the compression ratio, because a 3-byte element expands to at most 64 bytes.
	snappyRatio = 22
)

func inflateSnappy(dst, src []byte, limit int) ([]byte, error) {
	start := len(dst)
	for s := newSnappyBlocks(src); ; {
		block, err := s.next()
		if err == io.EOF {
			return dst, nil
		}
		if err == nil {
			dst, err = inflateSnappyBlock(dst, block, limit-(len(dst)-start))
		}
		if err != nil {
			return dst, err
		}
	}
}

// snappyBlocks iterates over the raw blocks of either format.
type snappyBlocks struct {
	src    []byte
	framed bool
	done   bool
}

func newSnappyBlocks(src []byte) *snappyBlocks {
	return &snappyBlocks{src: src, framed: len(src) >= xerialHeader && bytes.HasPrefix(src, xerialMagic)}
}

// next returns the next block, or io.EOF after the last one.
func (s *snappyBlocks) next() ([]byte, error) {
	if !s.framed {
		if s.done {
			return nil, io.EOF
		}
		s.done = true
		return s.src, nil
	}
	for len(s.src) >= xerialHeader && bytes.HasPrefix(s.src, xerialMagic) {
		s.src = s.src[xerialHeader:]
	}
	if len(s.src) == 0 {
		return nil, io.EOF
	}
	if len(s.src) < 4 {
		return nil, fmt.Errorf("%w: %d bytes after the last snappy block", ErrCorrupt, len(s.src))
	}
	n := int64(int32(binary.BigEndian.Uint32(s.src)))
	rest := s.src[4:]
	if n < 0 || n > int64(len(rest)) {
		return nil, fmt.Errorf("%w: invalid snappy block size %d with %d bytes remaining", ErrCorrupt, n, len(rest))
	}
	s.src = rest[n:]
	return rest[:n], nil
}

func inflateSnappyBlock(dst, src []byte, limit int) ([]byte, error) {
	n, err := snappy.DecodedLen(src)
	switch {
	case err != nil:
		return dst, corrupt(err)
	case n > snappyRatio*len(src):
		return dst, fmt.Errorf("%w: snappy block of %d bytes declares an impossible decompressed size of %d", ErrCorrupt, len(src), n)
	case n > limit:
		return dst, tooLarge(limit)
	}
	dst = slices.Grow(dst, n)
	start := len(dst)
	if _, err := snappy.Decode(dst[start:start+n], src); err != nil {
		return dst, corrupt(err)
	}
	return dst[:start+n], nil
}

// appendSnappy writes the same format as SnappyOutputStream.
func appendSnappy(dst, src []byte) []byte {
	dst = append(dst, xerialMagic...)
	dst = append(dst, 0, 0, 0, 1, 0, 0, 0, 1)
	for len(src) > 0 {
		block := src[:min(len(src), xerialBlock)]
		src = src[len(block):]
		bound := snappy.MaxEncodedLen(len(block))
		dst = slices.Grow(dst, 4+bound)
		start := len(dst)
		n := len(snappy.Encode(dst[start+4:start+4+bound], block))
		dst = binary.BigEndian.AppendUint32(dst, uint32(n))[:start+4+n]
	}
	return dst
}
