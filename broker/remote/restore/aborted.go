package restore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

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

// countAborted adds the records that the restore aborts to the losses of a plan. It downloads records only for partitions with an open transaction.
func (v *survey) countAborted(ctx context.Context, p *plan.Plan) error {
	type open struct {
		id core.Partition
		*plan.Partition
	}
	var all []open
	for i := range p.Topics {
		t := &p.Topics[i]
		for id := range t.Partitions {
			if t.Partitions[id].OpenTransactions {
				all = append(all, open{t.Partition(id), &t.Partitions[id]})
			}
		}
	}
	return each(ctx, concurrentIndexes, all, func(ctx context.Context, p open) (err error) {
		counter := &openRecords{byProducer: map[kafka.ProducerID]int64{}, next: p.Start, end: p.End}
		if p.Generation == nil {
			counter.next = max(p.Start, v.Histories[keyOf(p.id)].FirstUnstable)
		}
		first := counter.next
		if p.Generation != nil {
			err = v.scanGeneration(ctx, p.Generation, counter)
		} else {
			err = v.scanSegments(ctx, p.id, p.Segments, counter)
		}
		for _, n := range counter.byProducer {
			p.AbortedRecords += n
		}
		if backup.Unusable(err) || errors.Is(err, object.ErrCorrupt) {
			p.AbortedRecords, err = int64(p.End-first), nil // Any of these records may belong to an open transaction.
		}
		p.LostOffsets += p.AbortedRecords
		return err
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

func (v *survey) scanSegments(ctx context.Context, id core.Partition, segments [][]byte, counter *openRecords) error {
	for _, encoded := range segments {
		s := plan.SegmentOf(encoded)
		if s.Last < counter.next {
			continue
		}
		location, err := object.Locate(v.Source.Prefix, id, s)
		if err != nil {
			return err
		}
		r, err := object.Open(ctx, v.source.Store, location, v.source.SegmentKeys)
		if err != nil {
			return err
		}
		counter.end = v.Histories[keyOf(id)].EndOf(s)
		var pending []byte // Batches can span chunks.
		for i := range r.Chunks() {
			chunk, err := r.Chunk(ctx, i)
			if err == nil {
				pending, err = counter.add(slices.Concat(pending, chunk))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
