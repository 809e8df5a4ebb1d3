package object

import (
	"cmp"
	"context"
	"math"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// StoredIndexesSize returns the minimum size of the indexes object in bytes.
func (m *Manifest) StoredIndexesSize() (size int64) {
	for _, s := range m.doc.Indexes.byIndex() {
		if s != nil && s.Size > 0 {
			size = max(size, s.Position+s.Size)
		}
	}
	return size
}

// Verify downloads every chunk and index. It also checks the CRC of every record batch, because the plugin's manifests have no checksums.
func (r *Reader) Verify(ctx context.Context) error {
	return r.VerifyPart(ctx, 0, math.MaxInt64, func(int) error { return nil })
}

// VerifyPart is like Verify, but reads only the chunks from the batch at a position up to the record before offset end. It calls pace with the size of each.
func (r *Reader) VerifyPart(ctx context.Context, position int64, end kafka.Offset, pace func(bytes int) error) error {
	for index := range indexCount {
		if _, err := r.Index(ctx, index); err != nil {
			return err
		}
	}
	if position > 0 && position >= r.Size() {
		return corrupt("position %d is outside the segment", position)
	}
	var batches batch.Verifier
	skip := position % r.ChunkSize()
	for i := int(position / r.ChunkSize()); i < r.Chunks() && batches.EndOffset() < end; i++ {
		data, err := r.Chunk(ctx, i)
		if err == nil {
			err = cmp.Or(verifyChunk(&batches, data[skip:], i == r.Chunks()-1), pace(len(data)))
		}
		if err != nil {
			return err
		}
		skip = 0
	}
	return nil
}

// verifyChunk verifies the record batches in the next chunk of a segment.
func verifyChunk(batches *batch.Verifier, chunk []byte, last bool) error {
	err := batches.Add(chunk)
	if err == nil && last {
		err = batches.Finish()
	}
	if err != nil {
		return corrupt("verify the record batches: %w", err)
	}
	return nil
}
