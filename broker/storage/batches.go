package storage

import (
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/internal/kafka"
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

// Between returns the part of the Slice from batch first through batch last. The result replaces the Slice, so the caller releases only the result.
func (s Slice) Between(first, last Batch) Slice {
	s.position, s.length, s.Base = first.position, last.position+last.size-first.position, first.Base
	return s
}
