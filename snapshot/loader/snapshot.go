package loader

import (
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/snapshot"
)

// SaveSnapshot durably writes a snapshot of im to d. The snapshot ID is the offset after the image's last record, with that record's epoch. h
// supplies what the image lacks, kraft.version and the voters; the rest is taken from the image. nowMs is the timestamp of the batches.
func SaveSnapshot(d *snapshot.Dir, im *image.Image, h snapshot.Header, nowMs int64) (kafka.EpochOffset, error) {
	at := im.At()
	id := kafka.EpochOffset{Offset: at.Offset + 1, Epoch: at.Epoch}
	if id.Offset <= 0 || id.Epoch < 0 {
		return id, fmt.Errorf("write snapshot: the image contains no records (offset %d)", at.Offset)
	}
	h.LastContainedLogTimestampMs, h.EndOffset = at.TimestampMs, id.Offset
	w, err := d.Create(id, h, nowMs)
	if err != nil {
		return id, err
	}
	defer func() { _ = w.Abort() }() // does nothing after Finish
	if err := writeImage(w, im); err != nil {
		return id, err
	}
	return id, w.Finish()
}

// writeImage writes an image's records to w, using the record versions of its metadata.version. It does not finish w.
func writeImage(w *snapshot.Writer, im *image.Image) error {
	var value []byte
	for m := range im.Records(0) {
		var err error
		if value, err = m.Append(value[:0]); err == nil {
			err = w.Append(value)
		}
		if err != nil {
			return fmt.Errorf("write the image at offset %d: %w", im.At().Offset, err)
		}
	}
	return w.Flush()
}

// ReadSnapshot reads the open snapshot with the given ID to its end, without closing it. See readImage for the errors.
func ReadSnapshot(id kafka.EpochOffset, r *snapshot.Reader) (replay.Snapshot, error) {
	im, err := readImage(id, r)
	if err != nil {
		return replay.Snapshot{}, err
	}
	h := r.Header()
	return replay.Snapshot{Image: im, KRaftVersion: h.KRaftVersion, Voters: h.Voters}, nil
}

// readImage reads a snapshot up to its footer and returns its image, positioned according to id. An incomplete or corrupt snapshot results in
// snapshot.ErrCorrupt. A record that cannot be decoded or applied does not: its checksum is valid, so its writer is a newer release or has a bug, and
// an older snapshot would not help.
func readImage(id kafka.EpochOffset, r *snapshot.Reader) (*image.Image, error) {
	delta := image.NewSnapshotDelta()
	decoder := new(record.Decoder)
	for r.Next() {
		m, err := decoder.Decode(r.Value())
		if err == nil {
			err = delta.Replay(m.Record)
		}
		if err != nil {
			return nil, fmt.Errorf("load snapshot %s: record %d: %w", snapshot.Name(id), r.Offset(), err)
		}
	}
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("load snapshot %s: %w", snapshot.Name(id), err)
	}
	return delta.Apply(image.Position{
		Offset: id.Offset - 1, Epoch: id.Epoch, TimestampMs: r.Header().LastContainedLogTimestampMs,
	}), nil
}
