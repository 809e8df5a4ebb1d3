package restore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore/plan"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// openRecords counts the records of the transactions that are open at the end of the batches that it is given.
type openRecords struct {
	byProducer map[kafka.ProducerID]int64
	// Only the offsets from next up to end count. Overlapping segments repeat batches.
	next, end kafka.Offset
}

// add counts the complete batches at the start of data, and returns the rest.
func (o *openRecords) add(data []byte) (rest []byte, err error) {
	const lengthEnd = 12 // A batch starts with its base offset and the length of what follows.
	complete := 0
	for len(data)-complete >= lengthEnd {
		size := lengthEnd + int(binary.BigEndian.Uint32(data[complete+8:]))
		if size > format.MaxObjectBytes { // The caller would otherwise retain the rest of the segment.
			return nil, fmt.Errorf("%w: a batch has %d bytes", object.ErrCorrupt, size)
		}
		if size > len(data)-complete {
			break
		}
		complete += size
	}
	for v, err := range batch.All(data[:complete]) {
		if err != nil {
			return nil, fmt.Errorf("%w: %w", object.ErrCorrupt, err)
		}
		if v.EndOffset() <= o.next || v.BaseOffset() >= o.end {
			continue
		}
		if v.Transactional() && v.Control() {
			delete(o.byProducer, v.ProducerID())
		} else if v.Transactional() {
			o.byProducer[v.ProducerID()] += min(int64(v.Count()), int64(v.EndOffset()-o.next))
		}
		o.next = v.EndOffset()
	}
	return data[complete:], nil
}

// countAborted adds the records that the restore aborts to the losses of a partition. scan counts the partition's batches from offset first on.
func countAborted(p *plan.Partition, first kafka.Offset, scan func(*openRecords) error) error {
	counter := &openRecords{byProducer: map[kafka.ProducerID]int64{}, next: first, end: p.End}
	err := scan(counter)
	for _, n := range counter.byProducer {
		p.AbortedRecords += n
	}
	if backup.Unusable(err) || errors.Is(err, object.ErrCorrupt) || errors.Is(err, backup.ErrKey) {
		p.AbortedRecords, err = int64(p.End-first), nil // Any of these records may belong to an open transaction.
	}
	p.LostOffsets += p.AbortedRecords
	return err
}

// countAbortedInGenerations calls countAborted for the partitions that are restored from a generation with an open transaction.
func (v *survey) countAbortedInGenerations(ctx context.Context, p *plan.Plan) error {
	var open []*plan.Partition
	for _, t := range p.Topics {
		for id, part := range t.Partitions {
			if part.OpenTransactions && part.Generation != nil {
				open = append(open, &t.Partitions[id])
			}
		}
	}
	return each(ctx, concurrentPartitions, open, func(ctx context.Context, p *plan.Partition) error {
		return countAborted(p, p.Start, func(counter *openRecords) error {
			return v.retry(ctx, func() error { return v.scanGeneration(ctx, p.Generation, counter) }) // The counter skips repeated batches.
		})
	})
}

func (v *survey) scanGeneration(ctx context.Context, g *format.Generation, counter *openRecords) error {
	for _, c := range g.Chunks {
		data, err := v.objects.Get(ctx, g.ChunkObject(c).Name(), c.Bytes)
		if err == nil {
			_, err = counter.add(data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *survey) scanSegments(ctx context.Context, id core.Partition, h plan.History, segments [][]byte, counter *openRecords) error {
	for _, encoded := range segments {
		s := plan.SegmentOf(encoded)
		if s.Last < counter.next {
			continue
		}
		location, err := object.Locate(v.Source.Prefix, id, s)
		if err != nil {
			return err
		}
		r, err := v.source.openSegment(ctx, location)
		if err != nil {
			return err
		}
		counter.end = h.EndOf(s)
		var pending []byte // Batches can span chunks.
		for i := range r.Chunks() {
			chunk, err := r.Chunk(ctx, i)
			if err == nil {
				pending, err = counter.add(append(pending, chunk...))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
