package core

import (
	"crypto/sha256"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/scrubbing"
)

const (
	// deleteHorizonBit is set in the attributes of a batch whose tombstones the cleaner has seen (KIP-534).
	deleteHorizonBit = 0x40
	// maxLiveKeys and maxInflated limit the memory of a LiveSearch.
	maxLiveKeys = 100_000
	maxInflated = 64 << 20
)

// BatchOf summarizes an intact batch.
func BatchOf(v batch.View) Batch {
	skipped := v.Placeholder() && v.BaseTimestamp() == -1
	return Batch{
		Base: v.BaseOffset(), Last: v.LastOffset(), Epoch: v.Epoch(), CRC: v.CRC(), Size: uint32(v.Size()),
		Skipped: skipped, Rewritten: !skipped && (v.Attributes()&deleteHorizonBit != 0 || kafka.Offset(v.Count()) != v.EndOffset()-v.BaseOffset()),
	}
}

// LiveSearch finds the ranges with a record that no cleaner can have removed, because it is the latest value of its key. Transactional records prove
// nothing, because they may be aborted. The search must observe every batch from its first range to the end of the log.
type LiveSearch struct {
	Ranges []scrubbing.Range
	// Compact is true if the topic is compacted now. Its cleaner removes records without a key. In other topics, such records count as live.
	Compact bool

	keyless    map[int]bool              // the indexes of Ranges with a live record that has no key
	latest     map[[sha256.Size]byte]int // indexes of Ranges, by the hash of a key
	inflated   []byte
	unreadable bool
}

// Observe processes the next batch.
func (s *LiveSearch) Observe(v batch.View) {
	if v.Control() || v.Count() == 0 {
		return
	}
	if s.latest == nil {
		s.latest, s.keyless = map[[sha256.Size]byte]int{}, map[int]bool{}
	}
	within := slices.IndexFunc(s.Ranges, BatchOf(v).offsets().Overlaps)
	var err error
	s.inflated, err = v.AppendInflated(s.inflated[:0], maxInflated)
	records := v.RecordsIn(s.inflated)
	for err == nil && records.Next() {
		r := records.Record()
		if r.Key == nil && within >= 0 && !s.Compact {
			s.keyless[within] = true
		}
		key := sha256.Sum256(r.Key)
		if delete(s.latest, key); within >= 0 && r.Key != nil && r.Value != nil && !v.Transactional() && len(s.latest) < maxLiveKeys {
			s.latest[key] = within
		}
	}
	s.unreadable = s.unreadable || err != nil || records.Err() != nil
}

// Live returns the ranges with a record that no observed record supersedes.
func (s *LiveSearch) Live() (live []scrubbing.Range) {
	found := make([]bool, len(s.Ranges))
	for _, i := range s.latest {
		found[i] = !s.unreadable
	}
	for i, r := range s.Ranges {
		if found[i] || s.keyless[i] {
			live = append(live, r)
		}
	}
	return live
}

// Certain returns the live ranges that no later record can supersede. It is valid even if the search is incomplete.
func (s *LiveSearch) Certain() (live []scrubbing.Range) {
	for i, r := range s.Ranges {
		if s.keyless[i] {
			live = append(live, r)
		}
	}
	return live
}
