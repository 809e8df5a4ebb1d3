package object

import (
	"context"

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
	for index := range indexCount {
		if _, err := r.Index(ctx, index); err != nil {
			return err
		}
	}
	var batches batch.Verifier
	for i := range r.Chunks() {
		data, err := r.Chunk(ctx, i)
		if err == nil {
			err = verifyChunk(&batches, data, i == r.Chunks()-1)
		}
		if err != nil {
			return err
		}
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
