package object

import (
	"sync"

	"github.com/klauspost/compress/zstd"
)

// The plugin rejects a frame that does not state its content size. A single-segment frame always states it.
var encoder = sync.OnceValues(func() (*zstd.Encoder, error) { return zstd.NewWriter(nil, zstd.WithSingleSegment(true)) })

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(MaxChunkSize), zstd.WithDecoderConcurrency(0))
})

func compress(dst, data []byte) ([]byte, error) {
	e, err := encoder()
	if err != nil {
		return nil, err
	}
	return e.EncodeAll(data, dst), nil
}

// decompress fails if the content is larger than limit.
func decompress(frame []byte, limit int) ([]byte, error) {
	d, err := decoder()
	if err != nil {
		return nil, err
	}
	data, err := d.DecodeAll(frame, make([]byte, 0, limit))
	if err != nil {
		return nil, corrupt("decompress at most %d bytes: %w", limit, err)
	}
	return data, nil
}

// compressedBound is more than any zstd encoder needs for size bytes.
func compressedBound(size int64) int64 { return size + size/128 + 1024 }
