package image

import (
	"cmp"
	"iter"
	"slices"

	"kvorum/internal/kafka"
)

// Topic is a topic and its partitions. It is immutable.
type Topic struct {
	ID    kafka.TopicID
	Name  string
	owner *owner
	count int
	// chunks holds the partitions in ascending order. Every controller numbers partitions without gaps, so chunk i nearly always starts at partition
	// i*chunkSize. If the log has gaps, lookups fall back to binary search.
	chunks []*chunk
}

// chunkSize is the number of partitions per chunk. Changing one partition copies its chunk (at most 512 bytes) and the topic's list of chunks (2.5
// KiB for 20,000 partitions).
const chunkSize = 64

// chunk holds partitions first to first+chunkSize-1 of a topic, with nil for a missing partition. The slice ends at the last partition that exists.
type chunk struct {
	first      kafka.PartitionID
	owner      *owner
	partitions []*Partition
}

// owner marks the values that a delta created and may therefore still modify. It is compared by address, so it must not have zero size.
type owner struct{ _ byte }

// Partition returns a partition, or nil if it does not exist.
func (t *Topic) Partition(id kafka.PartitionID) *Partition {
	if id < 0 {
		return nil
	}
	i, found := t.chunkIndex(id)
	if !found {
		return nil
	}
	c := t.chunks[i]
	if at := int(id - c.first); at < len(c.partitions) {
		return c.partitions[at]
	}
	return nil
}

// Partitions iterates over the partitions by ascending number.
func (t *Topic) Partitions() iter.Seq2[kafka.PartitionID, *Partition] {
	return func(yield func(kafka.PartitionID, *Partition) bool) {
		for _, c := range t.chunks {
			for i, p := range c.partitions {
				if p != nil && !yield(c.first+kafka.PartitionID(i), p) {
					return
				}
			}
		}
	}
}

// PartitionCount returns the number of partitions.
func (t *Topic) PartitionCount() int { return t.count }

// chunkIndex returns the index of the chunk for a partition, or the index at which to insert that chunk.
func (t *Topic) chunkIndex(id kafka.PartitionID) (int, bool) {
	first := id - id%chunkSize
	if i := int(id / chunkSize); i < len(t.chunks) && t.chunks[i].first == first {
		return i, true
	}
	return slices.BinarySearchFunc(t.chunks, first, func(c *chunk, first kafka.PartitionID) int {
		return cmp.Compare(c.first, first)
	})
}

// ownedBy returns t if o owns it, and otherwise a copy that o may modify. The copy still shares its chunks with t.
func (t *Topic) ownedBy(o *owner) *Topic {
	if t.owner == o {
		return t
	}
	own := *t
	own.owner = o
	own.chunks = slices.Clone(t.chunks)
	return &own
}

// setPartition sets one partition of a topic that o owns. id must not be negative.
func (t *Topic) setPartition(o *owner, id kafka.PartitionID, p *Partition) {
	i, found := t.chunkIndex(id)
	switch {
	case !found:
		t.chunks = slices.Insert(t.chunks, i, &chunk{first: id - id%chunkSize, owner: o})
	case t.chunks[i].owner != o:
		old := t.chunks[i]
		t.chunks[i] = &chunk{first: old.first, owner: o, partitions: slices.Clone(old.partitions)}
	}
	c := t.chunks[i]
	at := int(id - c.first)
	if missing := at + 1 - len(c.partitions); missing > 0 {
		c.partitions = append(c.partitions, make([]*Partition, missing)...)
	}
	if c.partitions[at] == nil {
		t.count++
	}
	c.partitions[at] = p
}
