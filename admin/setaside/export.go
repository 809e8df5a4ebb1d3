package setaside

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// maxExportedBatch limits how much is buffered for one batch, so that a corrupt length cannot exhaust the memory.
// It is above the default of socket.request.max.bytes, which every batch has passed.
const maxExportedBatch = 128 << 20

// Copy writes the record batches of a copy that List returned, in the format of a log segment.
// It requires READ on the topic.
func Copy(ctx context.Context, c connection.Cluster, a Entry, to io.Writer) error {
	for position := int64(0); ; { // The read at the end makes the broker report missing batches.
		resp, err := conn.RequestSetAside(ctx, conn.Of(c), a.address, "", protocol.SetAsideQuery{Action: protocol.ReadSetAside, ID: a.ID, Position: position})
		if err == nil && len(resp.Data) == 0 {
			if position >= a.Bytes {
				return nil
			}
			err = fmt.Errorf("%s is incomplete: it has %d of %d bytes: %w", a.Path, position, a.Bytes, io.ErrUnexpectedEOF)
		}
		if err != nil {
			return fmt.Errorf("read %s from broker %d: %w", a.label(), a.Broker, err)
		}
		if _, err := to.Write(resp.Data); err != nil {
			return err
		}
		position += int64(len(resp.Data))
	}
}

// Export calls each for every record of a copy, in offset order. Records of aborted and open transactions
// are included, and transaction markers are not. Corrupt bytes are skipped; the error reports them after all
// intact records have been delivered.
func Export(ctx context.Context, c connection.Cluster, a Entry, each func(*kgo.FetchPartition, *kgo.Record) error) error {
	decompressor := kgo.DefaultDecompressor()
	splitter := batchSplitter{each: func(v batch.View) error {
		options := kgo.ProcessFetchPartitionOpts{Topic: a.Topic, Partition: int32(a.Partition)}
		p, _ := kgo.ProcessFetchPartition(options, &kmsg.FetchResponseTopicPartition{Partition: options.Partition, RecordBatches: v}, decompressor, nil)
		if p.Err != nil {
			return fmt.Errorf("decode the batch at offset %d: %w", v.BaseOffset(), p.Err)
		}
		for _, r := range p.Records {
			if r.Offset < int64(a.StartOffset) {
				continue // DeleteRecords has deleted the record, although its batch or segment remains.
			}
			if err := each(&p, r); err != nil {
				return err
			}
		}
		return nil
	}}
	if err := Copy(ctx, c, a, &splitter); err != nil {
		return errors.Join(err, splitter.split(true)) // A corrupt length may hold intact batches back.
	}
	return splitter.Close()
}

// batchSplitter is a writer that finds the intact record batches in a stream of bytes.
type batchSplitter struct {
	each    func(batch.View) error
	pending []byte
	skipped int64
}

func (s *batchSplitter) Write(data []byte) (int, error) {
	s.pending = append(s.pending, data...)
	return len(data), s.split(false)
}

// Close delivers the remaining batches, and fails if any bytes were skipped.
func (s *batchSplitter) Close() error {
	if err := s.split(true); err != nil || s.skipped == 0 {
		return err
	}
	return fmt.Errorf("skipped %d corrupt bytes; all intact records were exported", s.skipped)
}

func (s *batchSplitter) split(atEnd bool) error {
	for len(s.pending) > 0 {
		v, rest, err := batch.Next(s.pending)
		if errors.Is(err, batch.ErrShort) && !atEnd && len(s.pending) < maxExportedBatch {
			return nil
		}
		if err != nil || v.CheckCRC() != nil {
			s.pending = s.pending[1:] // The length may be wrong too, so the next batch can start anywhere.
			s.skipped++
			continue
		}
		if err := s.each(v); err != nil {
			s.pending = nil // No batch is delivered after a failure.
			return err
		}
		s.pending = rest
	}
	return nil
}
