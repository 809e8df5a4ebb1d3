package object

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// chunkIndex is the manifest's record of how the log is divided into chunks.
type chunkIndex struct {
	Type            string `json:"type"`
	ChunkSize       int64  `json:"originalChunkSize"`
	FileSize        int64  `json:"originalFileSize"`
	StoredSize      int64  `json:"transformedChunkSize,omitempty"`
	FinalStoredSize int64  `json:"finalTransformedChunkSize,omitempty"`
	StoredSizes     []byte `json:"transformedChunks,omitempty"`
}

const (
	fixedChunks    = "fixed"
	variableChunks = "variable"
)

// count returns the number of chunks. It fails if the index exceeds a limit.
func (c *chunkIndex) count() (int, error) {
	// The plugin stores the configured chunk size, even if the whole segment is smaller.
	if c.ChunkSize < 1 || c.ChunkSize > math.MaxInt32 || min(c.ChunkSize, c.FileSize) > MaxChunkSize {
		return 0, corrupt("the chunk size %d is not between 1 and %d", c.ChunkSize, MaxChunkSize)
	}
	if c.FileSize < 0 || c.FileSize > math.MaxInt32 {
		return 0, corrupt("the segment size %d is not between 0 and %d", c.FileSize, math.MaxInt32)
	}
	count := (c.FileSize + c.ChunkSize - 1) / c.ChunkSize
	if count > MaxChunks {
		return 0, corrupt("%d chunks exceed the limit of %d", count, MaxChunks)
	}
	return int(count), nil
}

// originalSize returns the size of chunk i before compression and encryption.
func (c *chunkIndex) originalSize(i int) int64 {
	return min(c.ChunkSize, c.FileSize-int64(i)*c.ChunkSize)
}

// positions returns the position of each chunk in the log object, followed by the size of the object.
func (c *chunkIndex) positions(compressed bool, overhead int64) ([]int64, error) {
	count, err := c.count()
	if err != nil {
		return nil, err
	}
	var sizes []int64
	switch c.Type {
	case fixedChunks:
		if count > 0 {
			sizes = append(slices.Repeat([]int64{c.StoredSize}, count-1), c.FinalStoredSize)
		}
	case variableChunks:
		if sizes, err = decodeSizes(c.StoredSizes, count); err != nil {
			return nil, err
		}
	default:
		return nil, corrupt("unknown chunk index type %.40q", c.Type)
	}
	positions := make([]int64, count+1)
	for i, size := range sizes {
		least, most := c.originalSize(i), c.originalSize(i)
		if compressed {
			least, most = 1, compressedBound(most)
		}
		if size < least+overhead || size > most+overhead {
			return nil, corrupt("chunk %d of %d bytes cannot have a stored size of %d", i, c.originalSize(i), size)
		}
		positions[i+1] = positions[i] + size
	}
	return positions, nil
}

// encodeSizes encodes the stored sizes of one or more chunks. The last chunk is usually short, so it is excluded from the base and the width.
func encodeSizes(sizes []int64) ([]byte, error) {
	data := binary.BigEndian.AppendUint32(nil, uint32(len(sizes)))
	if full := sizes[:len(sizes)-1]; len(full) > 0 {
		base := slices.Min(full)
		width := max(1, (bits.Len64(uint64(slices.Max(full)-base))+7)/8)
		data = append(binary.BigEndian.AppendUint32(data, uint32(base)), byte(width))
		for _, size := range full {
			for i := width - 1; i >= 0; i-- {
				data = append(data, byte((size-base)>>(8*i)))
			}
		}
	}
	return compress(nil, binary.BigEndian.AppendUint32(data, uint32(sizes[len(sizes)-1])))
}

// decodeSizes decodes the stored sizes of exactly count chunks.
func decodeSizes(frame []byte, count int) ([]int64, error) {
	data, err := decompress(frame, 9+4*count)
	if err != nil {
		return nil, err
	}
	in, sizes := kbin.Reader{Src: data}, make([]int64, 0, count)
	valid := int64(in.Uint32()) == int64(count)
	if count > 1 {
		base, width := int64(in.Uint32()), int(in.Int8())
		valid = valid && width >= 1 && width <= 4
		for valid && in.Ok() && len(sizes) < count-1 {
			sizes = append(sizes, base+bigEndian(in.Span(width)))
		}
	}
	if count > 0 {
		sizes = append(sizes, int64(in.Uint32()))
		valid = valid && len(in.Src) == 0
	}
	if !valid || !in.Ok() {
		return nil, corrupt("transformedChunks does not hold the sizes of %d chunks", count)
	}
	return sizes, nil
}

func bigEndian(data []byte) (value int64) {
	for _, b := range data {
		value = value<<8 | int64(b)
	}
	return value
}
