package manifest

import (
	"fmt"

	"kvorum/broker/storage/internal/index"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/kafka"
)

const replacementKey = "replacement"

// Replacement describes a segment file that is about to take the place of the segments from Base up to End. Their entries remain until it has, so that a crash
// leaves no segment without a recorded size.
type Replacement struct {
	Base, End kafka.Offset
	Size      int64
}

// Replacement returns the replacement that is in progress.
func (m *Manifest) Replacement() (Replacement, bool) {
	n, ok := m.Numbers(replacementKey, 3)
	return Replacement{kafka.Offset(n[0]), kafka.Offset(n[1]), n[2]}, ok
}

// BeginReplacement sets the result of Replacement.
func (m *Manifest) BeginReplacement(r Replacement) {
	m.Set(replacementKey, fmt.Sprint(int64(r.Base), int64(r.End), r.Size))
}

// EndReplacement ends the replacement, if there is one. If it has taken place, the size of the new file replaces the entries of the old segments.
func (m *Manifest) EndReplacement(tookPlace bool) {
	if r, ok := m.Replacement(); ok && tookPlace {
		m.forget(r.Base+1, r.End)
		if m.SetSealedSize(r.Base, r.Size); r.Size == 0 { // An empty segment in the middle of the list would count as lost.
			m.Remove(Listed, r.Base)
		}
	}
	m.Delete(replacementKey)
}

// IgnoreReplaced removes the entries of the segments that are being replaced or split, for a reader that does not write the manifest.
func (m *Manifest) IgnoreReplaced() {
	if r, ok := m.Replacement(); ok {
		m.forget(r.Base, r.End)
	}
	if s, ok := m.Split(); ok {
		m.DeleteSegment(s.Base)
	}
}

func (m *Manifest) forget(from, to kafka.Offset) {
	for _, base := range append(m.All(Listed), m.Described(logfile.Log)...) {
		if from <= base && base < to {
			m.Remove(Listed, base)
			m.DeleteSegment(base)
		}
	}
}

// SetSealedSize records the final size of a segment whose indexes have no checksums yet, and returns the entry.
func (m *Manifest) SetSealedSize(base kafka.Offset, size int64) Segment {
	s := Segment{Sealed: true, Size: size, Offsets: index.NoSum, Times: index.NoSum, Aborted: index.NoSum, Largest: index.NoTime}
	m.SetSegment(base, s)
	return s
}
