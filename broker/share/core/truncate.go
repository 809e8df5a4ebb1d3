package core

import "kvorum/internal/kafka"

// Truncate returns the state without any progress at or after end, and reports whether there was such progress.
func (s Stored) Truncate(end kafka.Offset) (Stored, bool) {
	kept, changed := Stored{Start: min(s.Start, end)}, s.Start > end
	for _, b := range s.Batches {
		changed = changed || b.Last >= end
		if b.Range = b.within(Range{kept.Start, end - 1}); b.len() <= 0 {
			continue
		}
		kept.Batches = append(kept.Batches, b)
		if b.State.done() {
			kept.Done += int32(b.len())
		}
	}
	return kept, changed
}
