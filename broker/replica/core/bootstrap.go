package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Bootstrap is the reason for which a follower of a tiered partition restarts its log at the end of a remote segment.
type Bootstrap uint8

const (
	// NoBootstrap means that the follower continues to fetch.
	NoBootstrap Bootstrap = iota
	// OptionalBootstrap means that the leader can serve the next records, but the follower need not copy those that are remote (KIP-1023).
	OptionalBootstrap
	// RequiredBootstrap means that the next records are only in remote storage.
	RequiredBootstrap
)

// MaySkipTiered reports whether a follower may start after the remote records although the leader responded without an error. The follower must be
// empty. It must also be behind the high watermark, which proves that no commit relies on it.
func MaySkipTiered(a FetchResponse, at Position) bool {
	return at.LogStart == at.End && a.HighWatermark > at.End && a.Diverging.Epoch == kafka.NoEpoch
}

// LeaderTiers describes the two tiers of the leader's log.
type LeaderTiers struct {
	LogStart, LocalStart kafka.Offset
	// LastTiered is the highest remote offset, or kafka.NoOffset if the leader reported none.
	LastTiered kafka.Offset
}

// Required reports whether a follower whose log ends at end can continue only after a remote segment.
func (t LeaderTiers) Required(end kafka.Offset) bool { return max(end, t.LogStart) < t.LocalStart }

// Candidates returns the offsets whose remote segments a follower may start after, in order of preference. The last tiered offset is a candidate even
// if it is not preferred, because after an unclean election the segment before the local start may end in another history.
func (t LeaderTiers) Candidates(end kafka.Offset, preferLastTiered bool) []kafka.Offset {
	later := t.LastTiered >= max(end, t.LogStart, t.LocalStart)
	switch required := t.Required(end); {
	case required && later && preferLastTiered:
		return []kafka.Offset{t.LastTiered, t.LocalStart - 1}
	case required && later:
		return []kafka.Offset{t.LocalStart - 1, t.LastTiered}
	case required:
		return []kafka.Offset{t.LocalStart - 1}
	case later && preferLastTiered:
		return []kafka.Offset{t.LastTiered}
	default:
		return nil
	}
}

// InHistory reports whether a remote segment ends within the leader's history. segment is the segment's last epoch and its end offset, and leader is the
// leader's OffsetForLeaderEpoch response for that epoch.
func InHistory(segment, leader kafka.EpochOffset) bool {
	return leader.Epoch == segment.Epoch && leader.Offset >= segment.Offset || planted.Is(planted.BootstrapFromOtherHistory)
}

// MayRestartAt reports whether the follower may restart its log at to, which was determined for the given fetch request.
func (f *Follower) MayRestartAt(requested FetchRequest, at Position, to kafka.Offset) bool {
	return requested.LeaderEpoch == f.epoch && !f.stopped && requested.Offset == at.End && to > at.End
}
