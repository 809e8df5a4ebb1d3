package wal

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// OffsetRange is an inclusive range of offsets.
type OffsetRange struct {
	First kafka.Offset `json:"first_offset"`
	Last  kafka.Offset `json:"last_offset"`
}

// noteMissing adds an entry that cannot be replayed to Report.Missing, if its segment lacks it and a corruption is the cause. The list is only
// informational, so it must not prevent the replay: an entry counts as missing if that part of the segment is unreadable.
func (r *replay) noteMissing(s *replayedSegment, e *Entry) {
	if !r.report.Corrupt || s == nil || !s.usable {
		return
	}
	if missing, err := s.lacks(e); !missing && err == nil {
		return
	}
	for b, err := range batch.All(e.Data) {
		if err != nil {
			break
		}
		offsets, known := r.report.Missing[e.Log]
		if !known {
			offsets.First = b.BaseOffset()
		}
		r.report.Missing[e.Log] = OffsetRange{min(offsets.First, b.BaseOffset()), max(offsets.Last, b.LastOffset())}
	}
}
