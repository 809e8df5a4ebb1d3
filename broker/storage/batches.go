package storage

import (
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Batch describes one batch of a Slice, without its records.
type Batch struct {
	Base, Last             kafka.Offset
	Producer               kafka.ProducerID
	Transactional, Control bool

	position, size int64
}

// Batches returns the batches of the Slice up to and including the first one that reaches offset upTo. It returns at least one batch unless the Slice
// is empty.
func (s Slice) Batches(upTo kafka.Offset) ([]Batch, error) {
	if s.length == 0 {
		return nil, nil
	}
	if s.memory != nil {
		return batchesInMemory(*s.memory, upTo)
	}
	w := batchscan.Headers(s.f, s.file.Name())
	defer w.Release()
	var all []Batch
	for position, limit := s.position, s.position+s.length; position < limit; {
		h, err := w.Next(position, limit)
		if err != nil {
			return all, err
		}
		v := w.RawHeader(h)
		all = append(all, Batch{
			Base: h.Base, Last: h.Last, Producer: v.ProducerID(), Transactional: v.Transactional(), Control: v.Control(),
			position: h.Position, size: h.Size,
		})
		if h.Last >= upTo {
			break
		}
		position = h.End()
	}
	return all, nil
}

func batchesInMemory(batches []byte, upTo kafka.Offset) (all []Batch, _ error) {
	var position int64
	for v, err := range batch.All(batches) {
		if err != nil {
			return all, err
		}
		b := Batch{
			Base: v.BaseOffset(), Last: v.LastOffset(), Producer: v.ProducerID(), Transactional: v.Transactional(), Control: v.Control(),
			position: position, size: int64(v.Size()),
		}
		if all, position = append(all, b), position+b.size; b.Last >= upTo {
			break
		}
	}
	return all, nil
}

// Between returns the part of the Slice from batch first through batch last. The result replaces the Slice, so the caller releases only the result.
func (s Slice) Between(first, last Batch) Slice {
	if s.memory != nil {
		return MemorySlice((*s.memory)[first.position : last.position+last.size])
	}
	s.position, s.length, s.Base = first.position, last.position+last.size-first.position, first.Base
	return s
}
