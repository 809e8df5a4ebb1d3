package core

import "kvorum/internal/kafka"

// Offsets is a set of offsets. It needs about one bit for each if they are close together. The zero value is empty.
type Offsets struct{ words map[kafka.Offset]uint64 }

// Add adds an offset.
func (s *Offsets) Add(at kafka.Offset) {
	if s.words == nil {
		s.words = map[kafka.Offset]uint64{}
	}
	s.words[at/64] |= 1 << (at % 64)
}

// Has reports whether the set has an offset.
func (s *Offsets) Has(at kafka.Offset) bool { return s.words[at/64]&(1<<(at%64)) != 0 }

// Empty reports whether the set has no offset.
func (s *Offsets) Empty() bool { return len(s.words) == 0 }
