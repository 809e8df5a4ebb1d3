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
	if s.length == 0 {
		return nil, nil
	}
	if s.memory != nil {
		return batchesInMemory(*s.memory, 0, upTo)
	}
	var all []Batch
	position := s.position
	err := s.eachRun(func(run []byte) error {
		some, err := batchesInMemory(run, position, upTo)
		if all, position = append(all, some...), position+int64(len(run)); err == nil && all[len(all)-1].Last >= upTo {
			return io.EOF
		}
		return err
	})
	if len(all) > 0 {
		return all, nil
	}
	return nil, err
}

func batchesInMemory(batches []byte, position int64, upTo kafka.Offset) (all []Batch, _ error) {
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
