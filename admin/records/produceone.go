package records

import (
	"context"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
)

// WriteOne produces one record with the key, value and headers of r, and returns the record as it was written.
func WriteOne(ctx context.Context, c connection.Cluster, p *Produce, r *Record) (written Record, err error) {
	record := &kgo.Record{Topic: p.Topic, Key: bytesOf(r.Key, r.KeyBase64), Value: bytesOf(r.Value, r.ValueBase64)}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Key, Value: bytesOf(h.Value, h.ValueBase64)})
	}
	next := func() (*kgo.Record, error) {
		if record == nil {
			return nil, io.EOF
		}
		one := record
		record = nil
		return one, nil
	}
	err = Write(ctx, c, p, next, func(r *kgo.Record) error {
		written = FromClient(r)
		return nil
	})
	return written, err
}

// bytesOf is the inverse of textOrBytes.
func bytesOf(text *string, bytes []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return bytes
}
