package batch

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/pierrec/lz4/v4"
)

// The records of an lz4 batch are a single LZ4 frame, restricted to what Apache Kafka's Lz4BlockInputStream supports: version 1, independent blocks
// and no dictionary. This file parses the frame itself instead of using the library's reader, in order to reject the frames that Apache Kafka rejects
// and to decode directly into the caller's buffer.
const (
	lz4Magic = 0x184D2204
	// Bits of the FLG byte.
	lz4Version         = 1 << 6
	lz4VersionMask     = 3 << 6
	lz4Independent     = 1 << 5
	lz4BlockChecksum   = 1 << 4
	lz4ContentSize     = 1 << 3
	lz4ContentChecksum = 1 << 2
	lz4Reserved        = 3 // includes the dictionary ID flag, which Apache Kafka treats as reserved
	// lz4Stored marks an uncompressed block.
	lz4Stored = 1 << 31
	// lz4Ratio is an upper bound on a block's compression ratio, because one length byte adds at most 255 bytes of output.
	lz4Ratio = 256
)

// lz4Frame parses an LZ4 frame.
type lz4Frame struct {
	src      []byte
	flags    byte
	maxBlock int
}

func inflateLZ4(dst, src []byte, limit int) ([]byte, error) {
	f := lz4Frame{src: src}
	if err := f.header(); err != nil {
		return dst, err
	}
	start := len(dst)
	for {
		block, stored, err := f.block()
		if err != nil {
			return dst, err
		}
		if block == nil {
			return dst, f.checkContent(dst[start:])
		}
		if dst, err = f.inflate(dst, block, stored, limit-(len(dst)-start)); err != nil {
			return dst, err
		}
	}
}

// header parses the magic number, FLG, BD, the content size and the header checksum.
func (f *lz4Frame) header() error {
	if len(f.src) < 7 || binary.LittleEndian.Uint32(f.src) != lz4Magic {
		return fmt.Errorf("%w: not an lz4 frame", ErrCorrupt)
	}
	flags, size := f.src[4], f.src[5]
	switch {
	case flags&lz4VersionMask != lz4Version || flags&lz4Reserved != 0 || size&0x8f != 0 || size>>4 < 4:
		return fmt.Errorf("%w: lz4 frame has unsupported flags %02x%02x", ErrCorrupt, flags, size)
	case flags&lz4Independent == 0:
		return fmt.Errorf("%w: lz4 frame has dependent blocks, which Kafka does not support", ErrCorrupt)
	}
	end := 6
	if flags&lz4ContentSize != 0 {
		end += 8
	}
	if len(f.src) <= end || byte(xxh32(f.src[4:end])>>8) != f.src[end] {
		return fmt.Errorf("%w: lz4 frame header checksum mismatch", ErrCorrupt)
	}
	f.flags, f.maxBlock, f.src = flags, 1<<(2*(size>>4)+8), f.src[end+1:]
	return nil
}

// block returns the next block, or nil after the last one.
func (f *lz4Frame) block() (block []byte, stored bool, err error) {
	if len(f.src) < 4 {
		return nil, false, fmt.Errorf("%w: lz4 frame has no end mark", ErrCorrupt)
	}
	size := binary.LittleEndian.Uint32(f.src)
	f.src = f.src[4:]
	if size == 0 {
		return nil, false, nil
	}
	stored = size&lz4Stored != 0
	n := int64(size &^ lz4Stored)
	trailer := int64(0)
	if f.flags&lz4BlockChecksum != 0 {
		trailer = 4
	}
	if n == 0 || n > int64(f.maxBlock) || n+trailer > int64(len(f.src)) {
		return nil, false, fmt.Errorf("%w: invalid lz4 block size %d with %d bytes remaining", ErrCorrupt, n, len(f.src))
	}
	block = f.src[:n:n]
	if trailer > 0 && binary.LittleEndian.Uint32(f.src[n:]) != xxh32(block) {
		return nil, false, fmt.Errorf("%w: lz4 block checksum mismatch", ErrCorrupt)
	}
	f.src = f.src[n+trailer:]
	return block, stored, nil
}

// inflate decompresses one block of at most limit bytes and appends it to dst.
func (f *lz4Frame) inflate(dst, block []byte, stored bool, limit int) ([]byte, error) {
	if stored {
		if len(block) > limit {
			return dst, tooLarge(limit)
		}
		return append(dst, block...), nil
	}
	bound := min(f.maxBlock, lz4Ratio*len(block))
	dst = slices.Grow(dst, bound)
	n, err := lz4.UncompressBlock(block, dst[len(dst):len(dst)+bound])
	switch {
	case err != nil:
		return dst, corrupt(err)
	case n > limit:
		return dst, tooLarge(limit)
	}
	return dst[:len(dst)+n], nil
}

// checkContent verifies the frame's content checksum, if it has one. Apache Kafka does not verify it, but librdkafka and franz-go do, so a batch that
// they could not read is rejected.
func (f *lz4Frame) checkContent(content []byte) error {
	if f.flags&lz4ContentChecksum == 0 {
		return nil
	}
	if len(f.src) < 4 || binary.LittleEndian.Uint32(f.src) != xxh32(content) {
		return fmt.Errorf("%w: lz4 frame content checksum mismatch", ErrCorrupt)
	}
	return nil
}

// lz4BlockSize is the block size of Lz4BlockOutputStream.
const lz4BlockSize = 64 << 10

// lz4Fast is the lz4 level at which Apache Kafka uses the fast compressor.
const lz4Fast = 9

// lz4Compressor holds a fast and a high-compression compressor, each with its own hash tables.
type lz4Compressor struct {
	fast lz4.Compressor
	high lz4.CompressorHC
}

var lz4Compressors = sync.Pool{New: func() any { return new(lz4Compressor) }}

// appendLZ4 writes the same format as Lz4BlockOutputStream: 64 KiB blocks, with only the header checksum.
func appendLZ4(dst, src []byte, level int) []byte {
	c := lz4Compressors.Get().(*lz4Compressor)
	defer lz4Compressors.Put(c)
	dst = binary.LittleEndian.AppendUint32(dst, lz4Magic)
	dst = append(dst, lz4Version|lz4Independent, 4<<4)
	dst = append(dst, byte(xxh32(dst[len(dst)-2:])>>8))
	for len(src) > 0 {
		block := src[:min(len(src), lz4BlockSize)]
		src = src[len(block):]
		dst = slices.Grow(dst, 4+len(block))
		start := len(dst)
		// The output buffer is one byte smaller than the block, so a block that does not shrink is stored uncompressed.
		n := c.compress(block, dst[start+4:start+4+len(block)-1], level)
		if n == 0 {
			dst = binary.LittleEndian.AppendUint32(dst, uint32(len(block))|lz4Stored)
			dst = append(dst, block...)
			continue
		}
		dst = binary.LittleEndian.AppendUint32(dst, uint32(n))[:start+4+n]
	}
	return binary.LittleEndian.AppendUint32(dst, 0)
}

// compress returns the compressed size, or 0 if the block does not shrink.
func (c *lz4Compressor) compress(block, dst []byte, level int) int {
	var n int
	var err error
	if level == DefaultLevel || level == lz4Fast {
		n, err = c.fast.CompressBlock(block, dst)
	} else {
		// Apache Kafka has the 17 levels of LZ4_compress_HC, but the library has only 9.
		c.high.Level = lz4.CompressionLevel(1 << (8 + min(max(level, 1), 9)))
		n, err = c.high.CompressBlock(block, dst)
	}
	if err != nil {
		return 0 // the output does not fit in dst
	}
	return n
}
