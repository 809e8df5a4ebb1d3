package manifest

import (
	"fmt"

	"kvorum/internal/kafka"
)

const splitKey = "split"

// Split describes a segment whose batches from offset At on are about to move to a segment of their own. Size bytes remain in the segment at Base. The split
// takes effect when the file of the new segment has its name.
type Split struct {
	Base, At kafka.Offset
	Size     int64
}

// Split returns the split that is in progress.
func (m *Manifest) Split() (Split, bool) {
	n, ok := m.Numbers(splitKey, 3)
	return Split{kafka.Offset(n[0]), kafka.Offset(n[1]), n[2]}, ok
}

// BeginSplit sets the result of Split.
func (m *Manifest) BeginSplit(s Split) {
	m.Set(splitKey, fmt.Sprint(int64(s.Base), int64(s.At), s.Size))
}

// EndSplit ends the split, if there is one. If it has taken place, both files must be durable.
func (m *Manifest) EndSplit(tookPlace bool) {
	if s, ok := m.Split(); ok && tookPlace {
		m.Add(Listed, s.At)
		m.SetSealedSize(s.Base, s.Size)
	}
	m.Delete(splitKey)
}
