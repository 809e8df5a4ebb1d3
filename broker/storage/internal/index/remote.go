package index

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"sort"

	"kvorum/internal/kafka"
)

// This file exchanges indexes with remote storage, where they are byte slices.

// contents returns a copy of all entries, without the preallocated space that Apache Kafka may have left.
func (x *entries) contents() ([]byte, error) {
	if err := x.ready(); err != nil {
		return nil, err
	}
	defer x.mu.RUnlock()
	data, err := x.readStored()
	if err != nil {
		return nil, err
	}
	return append(data, x.tail...), nil
}

// readStored reads and verifies the entries in the file. x.mu must be held.
func (x *entries) readStored() ([]byte, error) {
	data := make([]byte, x.stored*x.width, x.count()*x.width)
	if x.stored > 0 {
		f, err := x.file.Acquire()
		if err != nil {
			return nil, err
		}
		defer x.file.Release()
		if err := x.read(f, 0, data); err != nil {
			return nil, err
		}
	}
	return data, x.sum.Check(x.file.Name(), data)
}

// Export returns the content of the index of a sealed segment that has the given end offset and size. It returns ErrCorrupt unless the entries are in
// order and within the segment.
func (x *Offset) Export(end kafka.Offset, size int64) ([]byte, error) {
	data, err := x.contents()
	data = data[:used(data, OffsetEntrySize)*OffsetEntrySize]
	previous := OffsetEntry{Last: x.base - 1}
	for rest := data; len(rest) > 0; rest = rest[OffsetEntrySize:] {
		e := DecodeOffsetEntry(rest, x.base)
		if e.Last <= previous.Last || e.Last >= end || e.Position <= previous.Position || e.Position >= size {
			return nil, fmt.Errorf("%w: %s has offset %d at position %d", ErrCorrupt, x.file.Name(), e.Last, e.Position)
		}
		previous = e
	}
	return data, err
}

// Export is like Offset.Export.
func (x *Time) Export(end kafka.Offset) ([]byte, error) {
	data, err := x.contents()
	previous := TimeEntry{Timestamp: -1, Offset: x.base}
	for rest := data; len(rest) > 0; rest = rest[TimeEntrySize:] {
		e := DecodeTimeEntry(rest, x.base)
		if e.Timestamp <= previous.Timestamp || e.Offset < previous.Offset || e.Offset >= end {
			return nil, fmt.Errorf("%w: %s has timestamp %d for offset %d", ErrCorrupt, x.file.Name(), e.Timestamp, e.Offset)
		}
		previous = e
	}
	return data, err
}

// LowerBase changes the contents of a segment's indexes in place, for a base offset that is lower by the given amount. It drops the entries whose relative
// offsets no longer fit, which only makes a search scan more batches.
func LowerBase(offsets, times []byte, by kafka.Offset) (newOffsets, newTimes []byte) {
	return columnOffset.raise(offsets, OffsetEntrySize, int64(by)), columnTimeOffset.raise(times, TimeEntrySize, int64(by))
}

// raise adds to an ascending 32-bit column of every entry, and returns the entries before the first overflow.
func (c column) raise(data []byte, entrySize int, by int64) []byte {
	for at := 0; at < len(data); at += entrySize {
		raised := c.of(data[at:]) + by
		if raised > math.MaxInt32 {
			return data[:at]
		}
		binary.BigEndian.PutUint32(data[at+c.at:], uint32(raised))
	}
	return data
}

// EncodeAborted returns the content of a .txnindex file, or nil if list is empty.
func EncodeAborted(list []AbortedTransaction) (data []byte) {
	for _, a := range list {
		data = appendAborted(data, a)
	}
	return data
}

// ExportAborted is like EncodeAborted for a segment that is uploaded. It gives each entry the last stable offset that the leader has for it.
//
// A follower's value can be beyond the marker (see EndsSearch), which Apache Kafka never writes to a bucket. That value was the start of the
// oldest open transaction, so no transaction was open at the marker, and the last stable offset was the offset after the marker.
func ExportAborted(list []AbortedTransaction) (data []byte) {
	for _, a := range list {
		a.LastStable = min(a.LastStable, a.Last+1)
		data = appendAborted(data, a)
	}
	return data
}

// used returns the number of entries in the content of an index file. Apache Kafka preallocates an index and fills it from the front, so trailing zeros
// are not entries.
func used(data []byte, width int) int {
	return min((len(bytes.TrimRight(data, "\x00"))+width-1)/width, len(data)/width)
}

// SearchOffset is like LookupIn, but validates the size of the index and the entry. It returns the entry's position.
func SearchOffset(data []byte, base, at kafka.Offset) (int64, error) {
	if len(data)%OffsetEntrySize != 0 {
		return 0, fmt.Errorf("%w: offset index size of %d bytes is not a multiple of %d", ErrCorrupt, len(data), OffsetEntrySize)
	}
	e := LookupIn(data, base, at)
	if e != (OffsetEntry{Last: kafka.NoOffset}) && (e.Last < base || e.Position < 0) {
		return 0, fmt.Errorf("%w: offset index has offset %d at position %d", ErrCorrupt, e.Last, e.Position)
	}
	return e.Position, nil
}

// SearchTime returns the offset of the last entry whose timestamp is below target in the content of a time index, or base if there is none.
func SearchTime(data []byte, base kafka.Offset, target int64) (kafka.Offset, error) {
	if len(data)%TimeEntrySize != 0 {
		return 0, fmt.Errorf("%w: time index size of %d bytes is not a multiple of %d", ErrCorrupt, len(data), TimeEntrySize)
	}
	older := sort.Search(used(data, TimeEntrySize), func(i int) bool { return columnTimestamp.of(data[i*TimeEntrySize:]) >= target })
	if older == 0 {
		return base, nil
	}
	e := DecodeTimeEntry(data[(older-1)*TimeEntrySize:], base)
	if e.Offset < base {
		return 0, fmt.Errorf("%w: time index has timestamp %d for offset %d", ErrCorrupt, e.Timestamp, e.Offset)
	}
	return e.Offset, nil
}
