package compaction

import (
	"crypto/sha256"
	"encoding/binary"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// OffsetMap maps each key that a compaction has seen to its last offset, in bounded memory. It stores only 128 bits of the key's SHA-256 hash (Apache
// Kafka's SkimpyOffsetMap uses MD5). Two keys with the same hash would be treated as one, but no practical way to find such a pair is known.
//
// The map grows on demand up to its limit, so small logs need little memory.
type OffsetMap struct {
	slots []offsetSlot
	count int
	limit int     // maximum number of slots
	load  float64 // maximum load factor, below 1
	// Latest is the last offset (inclusive) that the map covers.
	Latest kafka.Offset
}

// offsetSlot is one slot of the hash table. offset is the key's offset plus one, so that the zero value is a free slot.
type offsetSlot struct {
	high, low uint64
	offset    int64
}

const (
	// SlotBytes is the memory that one slot of an OffsetMap uses.
	SlotBytes  = 24
	firstSlots = 1024
)

// NewOffsetMap returns a map that uses at most the given number of bytes. load is the maximum load factor and must be below 1.
func NewOffsetMap(bytes int64, load float64) *OffsetMap {
	limit := max(int(bytes/SlotBytes), 16)
	return &OffsetMap{limit: limit, load: load, slots: make([]offsetSlot, min(firstSlots, limit))}
}

func hashKey(key []byte) (high, low uint64) {
	sum := sha256.Sum256(key)
	return binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])
}

// put sets the last offset of a key. It returns false if the key is new and the map is full.
func (m *OffsetMap) put(key []byte, at kafka.Offset) bool {
	high, low := hashKey(key)
	i := m.find(high, low)
	if m.slots[i].offset == 0 {
		if m.count > 0 && float64(m.count+1) > float64(len(m.slots))*m.load {
			if len(m.slots) == m.limit {
				return false
			}
			m.grow()
			i = m.find(high, low)
		}
		m.count++
	}
	m.slots[i] = offsetSlot{high, low, int64(at) + 1}
	return true
}

// get returns the last offset of a key, or NoOffset.
func (m *OffsetMap) get(key []byte) kafka.Offset {
	return kafka.Offset(m.slots[m.find(hashKey(key))].offset - 1)
}

// find returns the slot of a key, or the free slot in which to insert it. The table always has a free slot.
func (m *OffsetMap) find(high, low uint64) int {
	n := uint64(len(m.slots))
	i := high % n
	for m.slots[i].offset != 0 && (m.slots[i].high != high || m.slots[i].low != low) {
		if i++; i == n {
			i = 0
		}
	}
	return int(i)
}

func (m *OffsetMap) grow() {
	old := m.slots
	m.slots = make([]offsetSlot, min(2*len(old), m.limit))
	for _, s := range old {
		if s.offset != 0 {
			m.slots[m.find(s.high, s.low)] = s
		}
	}
}

// KeyReader fills an OffsetMap from batches. The zero value is ready to use.
type KeyReader struct{ inflater }

// AddKeys adds the keys of a batch to the offset map, starting at offset first. full is true if they do not fit.
func (r *KeyReader) AddKeys(v batch.View, offsets *OffsetMap, first kafka.Offset) (full bool, err error) {
	it, err := r.walk(v)
	if err != nil {
		return false, err
	}
	for it.Next() {
		if key := it.Record().Key; key != nil && it.Offset() >= first && !offsets.put(key, it.Offset()) {
			return true, nil
		}
	}
	return false, it.Err()
}
