package object

import "context"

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
	var batches batchCheck
	for i := range r.Chunks() {
		data, err := r.Chunk(ctx, i)
		if err == nil {
			err = batches.write(data)
		}
		if err != nil {
			return err
		}
	}
	return batches.finish()
}
