package storage

import (
	"cmp"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Location describes where a record is stored on disk.
type Location struct {
	File     string // path of the segment file
	Segment  kafka.Offset
	Position int64 // position of the record's batch in the file
	Size     int64 // size of the record's batch

	// Batch and Last are the first and last offsets of the batch.
	Batch, Last kafka.Offset
	Epoch       kafka.LeaderEpoch

	// Index is the path of the offset index. Its entry for IndexOffset points to IndexPosition, where the scan for the batch starts. IndexOffset is
	// NoOffset if the scan starts at the beginning of the segment.
	Index         string
	IndexOffset   kafka.Offset
	IndexPosition int64
}

// Locate returns the location of the batch that contains an offset. If compaction removed that batch, it returns the next one. It returns
// OFFSET_OUT_OF_RANGE if there is none, and OFFSET_MOVED_TO_TIERED_STORAGE if the batch is only in remote storage.
func (l *Log) Locate(at kafka.Offset) (Location, error) {
	if err := l.check(); err != nil {
		return Location{}, err
	}
	l.appending.Lock() // Ensure that the index is not ahead of the segment.
	defer l.appending.Unlock()
	all := *l.segments.Load()
	if at < l.LogStart() || at >= l.LogEnd() {
		return Location{}, errcode.New(errcode.OffsetOutOfRange, "offset %d of %s is outside the range %d to %d", at, l.options.Partition, l.LogStart(),
			l.LogEnd())
	}
	if at < all[0].base {
		return Location{}, l.errMoved(at)
	}
	for _, s := range all[floor(all, at):] {
		from, err := s.offsets.Lookup(at)
		h, found, failure := s.find(at)
		if err := cmp.Or(err, failure); err != nil {
			return Location{}, l.searchFailed(err)
		}
		if found {
			return Location{
				File: s.log.Name(), Segment: s.base, Position: h.Position, Size: h.Size,
				Batch: h.Base, Last: h.Last, Epoch: h.Epoch,
				Index: s.offsets.File().Name(), IndexOffset: from.Last, IndexPosition: from.Position,
			}, nil
		}
	}
	return Location{}, errcode.New(errcode.OffsetOutOfRange, "compaction removed all records of %s from offset %d onward", l.options.Partition, at)
}
