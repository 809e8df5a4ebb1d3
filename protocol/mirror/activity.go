package mirror

import "kvorum/internal/kafka"

// Fetching reports whether the leader of a partition in this state is trying to follow the source.
func (s State) Fetching() bool {
	return s == StateVerifying || s == StateMirroring || s == StateRetrying || s == StateSuspect
}

// Reversing reports whether a reversal has created the mirror and has not resumed it yet. Only a repeated reversal should resume it.
func (m *Mirror) Reversing() bool { return m.ReversalOf != 0 && m.Unstarted && !m.Ended }

// Synchronizing reports whether the mirror's coordinator is expected to poll the source. Otherwise Sync is out of date, and its errors do not matter.
func (m *MirrorStatus) Synchronizing() bool { return !m.Paused && !m.Ended }

// RecopyEnd returns the EndOffset of the partition's Recopy, or 0 if its latest truncation is not one.
func (p Partition) RecopyEnd() kafka.Offset {
	if p.Truncate == nil || p.Truncate.Recopy == nil {
		return 0
	}
	return p.Truncate.Recopy.EndOffset
}
