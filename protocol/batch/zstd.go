package batch

import (
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxZstdWindow is the largest window that zstd-jni, and therefore every Java client, accepts by default (ZSTD_WINDOWLOG_LIMIT_DEFAULT, 27). No
	// memory is allocated for it, because whole batches are decoded into dst, which serves as the window.
	maxZstdWindow = 128 << 20
	// maxZstdBlock is the maximum decompressed size of one block.
	maxZstdBlock = 128 << 10
	// zstdSlack is the spare capacity that the library needs beyond the output.
	zstdSlack = maxZstdBlock + 64
	// zstdWindow is the window size for compression. It covers a batch of Kafka's default maximum size. A larger window would cost memory in both the
	// encoder and the decoder.
	zstdWindow = 1 << 20
)

// unzstd returns the shared decoder for whole batches. It serves up to GOMAXPROCS goroutines concurrently, with a few hundred KiB of memory for each.
// Other callers wait.
var unzstd = sync.OnceValue(func() *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic(fmt.Sprintf("batch: zstd decoder: %v", err)) // unreachable, because the options are constants
	}
	return d
})

// inflateZstd decodes into the spare capacity of dst, which is the only per-call limit that the library supports. Most frames do not declare their
// size, because a streaming writer cannot know it. inflateZstd therefore guesses a capacity, and quadruples it after any error while the blocks could
// still decompress to more. Retries are rare if dst is reused.
func inflateZstd(dst, src []byte, limit int) ([]byte, error) {
	bound, err := zstdBound(src)
	if err != nil {
		return dst, err
	}
	start := len(dst)
	maxCapacity := int(min(bound, int64(limit))) + zstdSlack
	capacity := min(maxCapacity, max(4*len(src), 4*maxZstdBlock, cap(dst)-start))
	for {
		dst = slices.Grow(dst, capacity)
		out, err := unzstd().DecodeAll(src, dst[:start:start+capacity])
		switch {
		case err == nil && len(out)-start <= limit:
			return out, nil
		case err == nil || capacity == maxCapacity && bound > int64(limit):
			return dst, tooLarge(limit) // may also be corrupt; the library does not always distinguish the two
		case capacity == maxCapacity:
			return dst, corrupt(err)
		}
		capacity = min(4*capacity, maxCapacity)
	}
}

// zstdBound returns an upper bound on the decompressed size of the frames in src, computed only from their headers.
func zstdBound(src []byte) (bound int64, err error) {
	for len(src) > 0 {
		var h zstd.Header
		if err := h.Decode(src); err != nil {
			return 0, corrupt(err)
		}
		size := int64(h.HeaderSize)
		var inflated int64
		if h.Skippable {
			size += int64(h.SkippableSize)
		} else if size, inflated, err = zstdBlocks(src, size); err != nil {
			return 0, err
		}
		if h.HasCheckSum {
			size += 4
		}
		if h.HasFCS && !h.Skippable && h.FrameContentSize < uint64(inflated) {
			inflated = int64(h.FrameContentSize)
		}
		if size > int64(len(src)) {
			return 0, fmt.Errorf("%w: zstd frame is truncated", ErrCorrupt)
		}
		bound += inflated
		src = src[size:]
	}
	return bound, nil
}

// zstdBlocks scans the blocks of a frame, starting at position at. It returns the position after the last block and an upper bound on their
// decompressed size. A block header has 3 bytes: 1 bit that marks the last block, 2 bits for the type (raw, RLE or compressed) and 21 bits for the
// size.
func zstdBlocks(src []byte, at int64) (end, inflated int64, err error) {
	for {
		if at+3 > int64(len(src)) {
			return 0, 0, fmt.Errorf("%w: zstd frame is truncated", ErrCorrupt)
		}
		head := int64(src[at]) | int64(src[at+1])<<8 | int64(src[at+2])<<16
		at += 3
		size := head >> 3
		switch head >> 1 & 3 {
		case 0:
			at, inflated = at+size, inflated+size
		case 1:
			at, inflated = at+1, inflated+size
		case 2:
			at, inflated = at+size, inflated+maxZstdBlock
		default:
			return 0, 0, fmt.Errorf("%w: reserved zstd block type", ErrCorrupt)
		}
		if head&1 != 0 {
			return at, inflated, nil
		}
	}
}

// zstdEncoders holds one encoder for each level that kvorum uses. Each serves up to GOMAXPROCS goroutines concurrently. Other callers wait.
var zstdEncoders = [...]func() *zstd.Encoder{
	zstd.SpeedFastest:           newZstdEncoder(zstd.SpeedFastest),
	zstd.SpeedDefault:           newZstdEncoder(zstd.SpeedDefault),
	zstd.SpeedBetterCompression: newZstdEncoder(zstd.SpeedBetterCompression),
	zstd.SpeedBestCompression:   newZstdEncoder(zstd.SpeedBestCompression),
}

func newZstdEncoder(level zstd.EncoderLevel) func() *zstd.Encoder {
	return sync.OnceValue(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithWindowSize(zstdWindow),
			zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
		if err != nil {
			panic(fmt.Sprintf("batch: zstd encoder of level %v: %v", level, err)) // unreachable, because the options are constants
		}
		return e
	})
}

func appendZstd(dst, src []byte, level int) []byte {
	if level == DefaultLevel {
		level = 3
	}
	// The library's higher levels are many times slower, and a produce request waits for the result.
	return zstdEncoders[min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression)]().EncodeAll(src, dst)
}
