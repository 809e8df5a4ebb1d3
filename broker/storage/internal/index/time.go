package index

import (
	"encoding/binary"
	"fmt"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
)

// Time maps timestamps to offsets (TimeIndex). An entry guarantees that no record up to and including its offset has a larger timestamp.
// Timestamps are strictly increasing. The last entry of a rolled segment contains the segment's largest timestamp.
type Time struct {
	entries
	base kafka.Offset
}

// TimeEntrySize is the size of an encoded TimeEntry in bytes.
const TimeEntrySize = 12

var (
	columnTimestamp  = column{at: 0, width: 8}
	columnTimeOffset = column{at: 8, width: 4}
)

// NewTime returns the index of the segment with the given base offset. The file is read on first use.
func NewTime(f *filecache.File, base kafka.Offset) *Time {
	return &Time{entries: entries{file: f, width: TimeEntrySize}, base: base}
}

// TimeEntry is a timestamp in milliseconds and the last offset of the batch that contains it. Both are -1 if there is no timestamp.
type TimeEntry struct {
	Timestamp int64
	Offset    kafka.Offset
}

// NoTime is the largest timestamp of a segment that has none.
var NoTime = TimeEntry{Timestamp: -1, Offset: kafka.NoOffset}

// DecodeTimeEntry decodes the entry at the start of e. base is the base offset of the segment.
func DecodeTimeEntry(e []byte, base kafka.Offset) TimeEntry {
	return TimeEntry{Timestamp: columnTimestamp.of(e), Offset: base + kafka.Offset(columnTimeOffset.of(e))}
}

// Lookup returns the last entry whose timestamp is at most target.
func (x *Time) Lookup(target int64) (TimeEntry, error) {
	i, e, err := x.floor(columnTimestamp, target)
	if err != nil || i < 0 {
		return TimeEntry{Timestamp: -1, Offset: x.base}, err
	}
	t := DecodeTimeEntry(e[:], x.base)
	if t.Timestamp < 0 || t.Offset < x.base {
		return t, fmt.Errorf("%w: %s has timestamp %d for offset %d", ErrCorrupt, x.file.Name(), t.Timestamp, t.Offset)
	}
	return t, nil
}

// Max returns the last entry, or NoTime if the index is empty.
func (x *Time) Max() (TimeEntry, error) {
	e, ok, err := x.last()
	if err != nil || !ok {
		return NoTime, err
	}
	return DecodeTimeEntry(e[:], x.base), nil
}

// Add appends an entry if its timestamp is larger than the timestamp of the last entry.
func (x *Time) Add(t TimeEntry) error {
	last, err := x.Max()
	if err != nil || t.Timestamp <= last.Timestamp || t.Offset < x.base {
		return err
	}
	var e [TimeEntrySize]byte
	binary.BigEndian.PutUint64(e[0:], uint64(t.Timestamp))
	binary.BigEndian.PutUint32(e[8:], uint32(t.Offset-x.base))
	return x.append(e[:])
}

// Truncate removes the entries at or after an offset.
func (x *Time) Truncate(at kafka.Offset) error {
	return x.truncateAbove(columnTimeOffset, int64(at-1-x.base))
}
