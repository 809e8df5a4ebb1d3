package storage

import (
	"io"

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
// is empty. Like AppendTo, it verifies them and stops before a corrupt one.
func (s Slice) Batches(upTo kafka.Offset) ([]Batch, error) {
	var all []Batch
	position := s.position
	err := s.eachRun(func(run []byte) error {
		for v, err := range batch.All(run) {
			if err != nil {
				return err
			}
			all = append(all, Batch{
				Base: v.BaseOffset(), Last: v.LastOffset(), Producer: v.ProducerID(), Transactional: v.Transactional(), Control: v.Control(),
				position: position, size: int64(v.Size()),
			})
			if position += int64(v.Size()); v.LastOffset() >= upTo {
				return io.EOF
			}
		}
		return nil
	})
	if len(all) > 0 {
		return all, nil
	}
	return nil, err
}

// Between returns the part of the Slice from batch first through batch last. The result replaces the Slice, so the caller releases only the result.
func (s Slice) Between(first, last Batch) Slice {
	if s.memory != nil {
		return MemorySlice((*s.memory)[first.position : last.position+last.size])
	}
	s.position, s.length, s.Base = first.position, last.position+last.size-first.position, first.Base
	return s
}
