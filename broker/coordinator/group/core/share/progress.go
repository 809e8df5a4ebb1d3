package share

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// Part is a sorted set of partitions of one topic.
type Part struct {
	ID         kafka.TopicID
	Name       string // topic name at the time the record was written
	Partitions []int32
}

// Parts is a list that is sorted by topic ID and has one entry per topic.
type Parts []Part

// progress is the group's persisted view of its partitions at the share coordinator (ShareGroupStatePartitionMetadata). It is immutable, and an
// update replaces it with a copy.
type progress struct {
	// initializing and initialized list partitions. deleting lists the topics whose state is being deleted, without partitions.
	initializing, initialized, deleting Parts
}

func (p *progress) value() []byte {
	b := kind.NewValue()
	for _, list := range []Parts{p.initializing, p.initialized} {
		b = kbin.AppendCompactArrayLen(b, len(list))
		for _, t := range list {
			b = append(kind.AppendNumbers(kbin.AppendCompactString(kbin.AppendUuid(b, t.ID), t.Name), t.Partitions), 0)
		}
	}
	b = kbin.AppendCompactArrayLen(b, len(p.deleting))
	for _, t := range p.deleting {
		b = append(kbin.AppendCompactString(kbin.AppendUuid(b, t.ID), t.Name), 0)
	}
	return append(b, 0)
}

func readProgress(r *kbin.Reader) *progress {
	topic := func(r *kbin.Reader) Part { return Part{ID: r.Uuid(), Name: r.CompactString()} }
	partitions := func(r *kbin.Reader) Part { return Part{r.Uuid(), r.CompactString(), kind.ReadNumbers(r)} }
	list := func(read func(*kbin.Reader) Part) Parts { return Parts{}.with(kind.ReadStructs(r, read)...) }
	return &progress{list(partitions), list(partitions), list(topic)}
}

// find returns the index of a topic, or the index at which it would be inserted.
func (l Parts) find(id kafka.TopicID) (int, bool) {
	return slices.BinarySearchFunc(l, id, func(t Part, id kafka.TopicID) int { return t.ID.Compare(id) })
}

// has reports whether the list contains a partition.
func (l Parts) has(id kafka.TopicID, partition int32) bool {
	_, found := slices.BinarySearch(l.of(id), partition)
	return found
}

// of returns the partitions of a topic.
func (l Parts) of(id kafka.TopicID) []int32 {
	if at, found := l.find(id); found {
		return l[at].Partitions
	}
	return nil
}

// with returns the list with more partitions added. If a topic appears under several names, the last name wins.
func (l Parts) with(more ...Part) Parts {
	all := slices.Concat(l, more)
	slices.SortStableFunc(all, func(a, b Part) int { return a.ID.Compare(b.ID) })
	list := all[:0]
	for _, t := range all {
		if n := len(list); n > 0 && list[n-1].ID == t.ID {
			list[n-1] = Part{t.ID, t.Name, append(list[n-1].Partitions, t.Partitions...)}
		} else {
			t.Partitions = slices.Clip(t.Partitions) // Appending must not write to the caller's array.
			list = append(list, t)
		}
	}
	for i := range list {
		if !ascending(list[i].Partitions) {
			list[i].Partitions = kind.SortedSet(list[i].Partitions)
		}
	}
	return slices.Clip(list)
}

// ascending reports whether list is strictly increasing.
func ascending(list []int32) bool {
	for i := 1; i < len(list); i++ {
		if list[i-1] >= list[i] {
			return false
		}
	}
	return true
}

// without returns the list without the given partitions. It omits topics that have no partitions left.
func (l Parts) without(some Parts) Parts {
	var left Parts
	for _, t := range l {
		t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(n int32) bool { return some.has(t.ID, n) })
		if len(t.Partitions) > 0 {
			left = append(left, t)
		}
	}
	return left
}

// drop returns the list without the topics for which gone returns true.
func (l Parts) drop(gone func(kafka.TopicID) bool) Parts {
	return slices.DeleteFunc(slices.Clone(l), func(t Part) bool { return gone(t.ID) })
}

// topicsOf returns a function that reports whether l contains a topic.
func topicsOf(l Parts) func(kafka.TopicID) bool {
	return func(id kafka.TopicID) bool {
		_, found := l.find(id)
		return found
	}
}

// HasAnyTopic reports whether the group's progress refers to any of the topics.
func (g *Group) HasAnyTopic(topics map[kafka.TopicID]bool) bool {
	p := g.status()
	return slices.ContainsFunc(slices.Concat(p.initializing, p.initialized, p.deleting), func(t Part) bool { return topics[t.ID] })
}
