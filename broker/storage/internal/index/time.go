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
	// latest is the timestamp of the last entry if hasLatest is true. With it, an append does not depend on the file.
	latest    int64
	hasLatest bool
}

// TimeEntrySize is the size of an encoded TimeEntry in bytes.
const TimeEntrySize = 12

var (
	columnTimestamp  = column{at: 0, width: 8}
	columnTimeOffset = column{at: 8, width: 4}
)

// NewTime returns the index of the segment with the given base offset. The file is read on first use.
func NewTime(f *filecache.File, base kafka.Offset) *Time {
	return &Time{entries: entries{file: f, width: TimeEntrySize, sum: NoSum}, base: base}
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
	if !x.hasLatest {
		last, err := x.Max()
		if err != nil {
			return err
		}
		x.latest, x.hasLatest = last.Timestamp, true
	}
	if t.Timestamp <= x.latest || t.Offset < x.base {
		return nil
	}
	x.latest = t.Timestamp
	var e [TimeEntrySize]byte
	binary.BigEndian.PutUint64(e[0:], uint64(t.Timestamp))
	binary.BigEndian.PutUint32(e[8:], uint32(t.Offset-x.base))
	return x.append(e[:])
}

// Truncate removes the entries at or after an offset.
func (x *Time) Truncate(at kafka.Offset) error {
	x.hasLatest = false
	return x.truncateAbove(columnTimeOffset, int64(at-1-x.base))
}

// Clear removes all entries, regardless of the file's content.
func (x *Time) Clear() error {
	x.hasLatest = false
	return x.entries.Clear()
}

// Expect is like Offset.Expect for an index that ends with the given entry.
func (x *Time) Expect(s Sum, last TimeEntry) {
	x.entries.Expect(s)
	x.latest, x.hasLatest = last.Timestamp, true
}

// Start returns an entry up to which all records are older than target. It uses the lower of two entries, because a corrupt offset may point at a later
// batch that has the same timestamp.
func (x *Time) Start(target int64) (TimeEntry, error) {
	t, err := x.Lookup(target - 1)
	if err != nil || t.Timestamp <= 0 {
		return t, err
	}
	before, err := x.Lookup(t.Timestamp - 1)
	if err == nil && before.Offset > t.Offset {
		err = fmt.Errorf("%w: %s has offset %d before offset %d", ErrCorrupt, x.file.Name(), before.Offset, t.Offset)
	}
	return before, err
}
