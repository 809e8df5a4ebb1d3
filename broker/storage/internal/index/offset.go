package index

import (
	"encoding/binary"
	"fmt"
	"slices"

	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Offset maps offsets to file positions (OffsetIndex). Each entry contains the last offset of a batch and the position at which that batch
// starts.
type Offset struct {
	entries
	base kafka.Offset
}

// OffsetEntrySize is the size of an encoded OffsetEntry in bytes.
const OffsetEntrySize = 8

var (
	columnOffset   = column{at: 0, width: 4}
	columnPosition = column{at: 4, width: 4}
)

// NewOffset returns the index of the segment with the given base offset. The file is read on first use.
func NewOffset(f *filecache.File, base kafka.Offset) *Offset {
	return &Offset{entries: entries{file: f, width: OffsetEntrySize, sum: NoSum}, base: base}
}

// OffsetEntry is a decoded entry of the offset index. The batch at Position ends with offset Last. Position 0 represents the start of the segment, for
// which the index has no offset.
type OffsetEntry struct {
	Last     kafka.Offset
	Position int64
}

// DecodeOffsetEntry decodes the entry at the start of e. base is the base offset of the segment.
func DecodeOffsetEntry(e []byte, base kafka.Offset) OffsetEntry {
	return OffsetEntry{Last: base + kafka.Offset(columnOffset.of(e)), Position: columnPosition.of(e)}
}

// Lookup returns the last entry at or before an offset.
func (x *Offset) Lookup(at kafka.Offset) (OffsetEntry, error) {
	return x.find(columnOffset, int64(at-x.base))
}

// Before returns the last entry at or before a position.
func (x *Offset) Before(position int64) (OffsetEntry, error) {
	return x.find(columnPosition, position)
}

func (x *Offset) find(c column, key int64) (OffsetEntry, error) {
	i, e, err := x.floor(c, key)
	if err != nil || i < 0 {
		return OffsetEntry{Last: kafka.NoOffset}, err
	}
	found := DecodeOffsetEntry(e[:], x.base)
	if found.Last < x.base || found.Position <= 0 { // The first batch never has an entry.
		return found, fmt.Errorf("%w: %s has offset %d at position %d", ErrCorrupt, x.file.Name(), found.Last, found.Position)
	}
	return found, nil
}

// Add appends an entry for a batch.
func (x *Offset) Add(last kafka.Offset, position int64) error {
	if planted.Is(planted.TrustIndex) {
		if e, ok, err := x.last(); err != nil || ok && DecodeOffsetEntry(e[:], x.base).Last >= last {
			return err // The entry already exists.
		}
	}
	var e [OffsetEntrySize]byte
	binary.BigEndian.PutUint32(e[0:], uint32(last-x.base))
	binary.BigEndian.PutUint32(e[4:], uint32(position))
	return x.append(e[:])
}

// Truncate removes the entries at or after a position.
func (x *Offset) Truncate(position int64) error { return x.truncateAbove(columnPosition, position-1) }

// From returns some consecutive entries, starting with the first one at or after a position. It returns none if there are none, or if they cannot be read.
func (x *Offset) From(position int64) (found []OffsetEntry) {
	const perRead = 64
	i, _, err := x.floor(columnPosition, position-1)
	x.mu.RLock()
	defer x.mu.RUnlock()
	var data []byte
	switch i++; {
	case err != nil || i >= x.count():
	case i >= x.stored:
		data = x.tail[(i-x.stored)*x.width:]
	default:
		if f, err := x.file.Acquire(); err == nil {
			defer x.file.Release()
			if data = make([]byte, min(perRead, x.stored-i)*x.width); x.read(f, i, data) != nil {
				return nil
			}
		}
	}
	for e := range slices.Chunk(data[:min(len(data), perRead*x.width)], x.width) {
		found = append(found, DecodeOffsetEntry(e, x.base))
	}
	return found
}

// HasEntryAfter reports whether the index has a readable entry beyond position, which shows that indexing did not stop there.
func (x *Offset) HasEntryAfter(position int64) bool {
	e, ok, err := x.last()
	return err == nil && ok && columnPosition.of(e[:]) > position
}

// LookupIn is like Offset.Lookup for the content of an index file. It does not validate the entry.
func LookupIn(data []byte, base, at kafka.Offset) OffsetEntry {
	if n := used(data, OffsetEntrySize); n > 0 { // The first batch never has an entry, so no valid entry is all zeros.
		i := search(data, OffsetEntrySize, n, columnOffset, int64(at-base))
		if e := DecodeOffsetEntry(data[i*OffsetEntrySize:], base); e.Last <= at {
			return e
		}
	}
	return OffsetEntry{Last: kafka.NoOffset}
}
