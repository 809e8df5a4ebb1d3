package batch

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// ErrTooLarge means that the decompressed records exceed the caller's limit.
var ErrTooLarge = errors.New("decompressed batch exceeds the limit")

// AppendInflated appends the decompressed records of v to dst and returns the extended slice. If v is uncompressed, its records are copied.
//
// It fails with ErrTooLarge if the records exceed limit bytes, and with ErrCorrupt if the data is invalid for the codec. On failure it returns dst,
// possibly reallocated, so that a caller can return the buffer to its pool. Regardless of the sizes that the compressed data declares, it allocates
// no more than 4 times the size of the records, and no more than limit plus one codec block (at most 4 MiB).
func (v View) AppendInflated(dst []byte, limit int) ([]byte, error) {
	out, err := inflate(v.Codec(), dst, v[HeaderSize:], limit)
	if err != nil {
		return out[:len(dst)], fmt.Errorf("decompress batch at offset %d (%s, %d bytes): %w", v.BaseOffset(), v.Codec(), v.Size(), err)
	}
	return out, nil
}

// RecordsIn returns an iterator over the records in inflated, which must be the result of v.AppendInflated. The records alias inflated.
func (v View) RecordsIn(inflated []byte) RecordIter {
	return RecordIter{view: v, c: cursor{b: inflated}}
}

// AppendInflated decompresses src, which need not belong to a batch, and appends the result to dst. Its errors and memory use are the same as those
// of View.AppendInflated.
func (c Codec) AppendInflated(dst, src []byte, limit int) ([]byte, error) {
	out, err := inflate(c, dst, src, limit)
	if err != nil {
		return out[:len(dst)], err
	}
	return out, nil
}

func inflate(codec Codec, dst, src []byte, limit int) ([]byte, error) {
	switch codec {
	case None:
		if len(src) > limit {
			return dst, tooLarge(limit)
		}
		return append(dst, src...), nil
	case Gzip:
		return inflateGzip(dst, src, limit)
	case Snappy:
		return inflateSnappy(dst, src, limit)
	case LZ4:
		return inflateLZ4(dst, src, limit)
	case Zstd:
		return inflateZstd(dst, src, limit)
	}
	return dst, fmt.Errorf("%w: unknown compression codec", ErrCorrupt)
}

func tooLarge(limit int) error { return fmt.Errorf("%w of %d bytes", ErrTooLarge, limit) }

// corrupt wraps an error from a compression library in ErrCorrupt.
func corrupt(err error) error { return fmt.Errorf("%w: %v", ErrCorrupt, err) }

// gunzip is a gzip reader and its source, which are pooled together.
type gunzip struct {
	src bytes.Reader
	r   gzip.Reader
}

var gunzips = sync.Pool{New: func() any { return new(gunzip) }}

// inflateGzip reads one or more gzip members, as GZIPInputStream does.
func inflateGzip(dst, src []byte, limit int) ([]byte, error) {
	g := gunzips.Get().(*gunzip)
	defer gunzips.Put(g)
	g.src.Reset(src)
	defer g.src.Reset(nil) // do not let the pool retain the batch
	if err := g.r.Reset(&g.src); err != nil {
		return dst, corrupt(err)
	}
	start := len(dst)
	for {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, max(512, 2*len(src), len(dst)-start))
		}
		n, err := g.r.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst)-start > limit:
			return dst, tooLarge(limit)
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst, corrupt(err)
		}
	}
}
