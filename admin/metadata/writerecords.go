package metadata

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/snapshot"
)

// writeRecords writes a snapshot of an image. keep transforms each record, and returns nil to omit it.
func writeRecords(dir string, id kafka.EpochOffset, h snapshot.Header, im *image.Image, nowMs int64, keep func(record.Record) record.Record) error {
	target, err := snapshot.OpenDir(nil, dir)
	if err != nil {
		return err
	}
	w, err := target.Create(id, h, nowMs)
	if err != nil {
		return err
	}
	defer func() { _ = w.Abort() }() // does nothing after Finish
	var value []byte
	for m := range im.Records(0) {
		if m.Record = keep(m.Record); m.Record == nil {
			continue
		}
		if value, err = m.Append(value[:0]); err == nil {
			err = w.Append(value)
		}
		if err != nil {
			return err
		}
	}
	return w.Finish()
}
