// Package zstd replaces github.com/DataDog/zstd (see go.mod), whose C library accounts for a quarter of the CPU time of a clean build, during which
// Go compiles nothing else. Only Pebble (both versions) imports it, for tables with Zstandard-compressed blocks. kvorum writes no such tables, but
// this package still lets Pebble read and write them, using klauspost/compress.
package zstd

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

var (
	encoders = sync.OnceValue(func() *zstd.Encoder { return must(zstd.NewWriter(nil, zstd.WithEncoderCRC(false))) })
	decoders = sync.OnceValue(func() *zstd.Decoder { return must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(0))) })
)

// must panics if err is not nil. It is for constructors whose options are constants.
func must[T any](made T, err error) T {
	if err != nil {
		panic(err)
	}
	return made
}

// CompressBound returns the maximum compressed size of n bytes. Incompressible data is stored in blocks of up to 128 KiB with 3 bytes of overhead
// each, and a frame adds at most 14 bytes.
func CompressBound(n int) int { return n + 3*(n>>17+1) + 14 }

// Decompress decompresses a whole frame, reusing dst if it has enough capacity.
func Decompress(dst, src []byte) ([]byte, error) { return decoders().DecodeAll(src, dst[:0]) }

// Ctx compresses and decompresses whole frames. It is safe for concurrent use.
type Ctx struct{}

// NewCtx returns a Ctx.
func NewCtx() Ctx { return Ctx{} }

// CompressLevel compresses src into one frame, reusing dst if its capacity is at least CompressBound. It ignores the requested level and uses the
// encoder's default.
func (Ctx) CompressLevel(dst, src []byte, _ int) ([]byte, error) {
	return encoders().EncodeAll(src, dst[:0]), nil
}

// errShort is returned if the destination buffer is too small.
var errShort = errors.New("zstd: decompressed frame is larger than the destination buffer")

// DecompressInto decompresses a frame into dst and returns its length.
func (Ctx) DecompressInto(dst, src []byte) (int, error) {
	content, err := decoders().DecodeAll(src, dst[:0:len(dst)])
	switch {
	case err != nil:
		return 0, fmt.Errorf("zstd: %w", err)
	case len(content) > len(dst):
		return 0, errShort
	}
	return copy(dst, content), nil // usually the content is already in dst
}

// Writer compresses all of its input into one frame.
type Writer = zstd.Encoder

// NewWriterLevel returns a Writer that writes to w. It ignores the requested level and uses the default.
func NewWriterLevel(w io.Writer, _ int) *Writer {
	return must(zstd.NewWriter(w, zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(1)))
}
