package share

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kvorum/broker/group/kind"
	"kvorum/internal/kafka"
	"kvorum/internal/sorting"
)

// Part is some partitions of a topic, in order.
type Part struct {
	ID         kafka.TopicID
	Name       string // as it was when it was written down
	Partitions []int32
}

// Parts are by topic, each once.
type Parts []Part

// progress is what the share coordinator knows of the group's partitions, as far as is on record.
// It is never changed, but replaced.
type progress struct {
	// making are being made known there, made are known, and unmaking are topics that are to be
	// forgotten, without partitions.
	making, made, unmaking Parts
}

func (p *progress) value() []byte {
	b := kind.NewValue()
	for _, list := range []Parts{p.making, p.made} {
		b = kbin.AppendCompactArrayLen(b, len(list))
		for _, t := range list {
			b = append(kind.AppendNumbers(kbin.AppendCompactString(kbin.AppendUuid(b, t.ID), t.Name), t.Partitions), 0)
		}
	}
	b = kbin.AppendCompactArrayLen(b, len(p.unmaking))
	for _, t := range p.unmaking {
		b = append(kbin.AppendCompactString(kbin.AppendUuid(b, t.ID), t.Name), 0)
	}
	return append(b, 0)
}

func readProgress(b []byte) (*progress, error) {
	r, err := kind.Value(b)
	if err != nil {
		return nil, err
	}
	read := func(partitions bool) (list Parts) {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			t := Part{ID: r.Uuid(), Name: r.CompactString()}
			if partitions {
				t.Partitions = kind.ReadNumbers(&r)
			}
			kind.PassTags(&r)
			list = append(list, t)
		}
		return Parts{}.with(list...)
	}
	p := &progress{read(true), read(true), read(false)}
	kind.PassTags(&r)
	return p, r.Complete()
}

// find is the place of a topic, or where it would be.
func (l Parts) find(id kafka.TopicID) (int, bool) {
	return slices.BinarySearchFunc(l, id, func(t Part, id kafka.TopicID) int { return t.ID.Compare(id) })
}

// has reports whether there is a partition.
func (l Parts) has(id kafka.TopicID, partition int32) bool {
	_, found := slices.BinarySearch(l.of(id), partition)
	return found
}

// of are the partitions of a topic.
func (l Parts) of(id kafka.TopicID) []int32 {
	if at, found := l.find(id); found {
		return l[at].Partitions
	}
	return nil
}

// with is the list with more partitions; their topic gets the name that comes last.
func (l Parts) with(more ...Part) Parts {
	all := slices.Concat(l, more)
	sorting.Stably(all, func(a, b Part) int { return a.ID.Compare(b.ID) })
	list := all[:0]
	for _, t := range all {
		if n := len(list); n > 0 && list[n-1].ID == t.ID {
			list[n-1] = Part{t.ID, t.Name, slices.Concat(list[n-1].Partitions, t.Partitions)}
		} else {
			list = append(list, t)
		}
	}
	for i := range list {
		if !ascending(list[i].Partitions) {
			list[i].Partitions = slices.Compact(slices.Sorted(slices.Values(list[i].Partitions)))
		}
	}
	return slices.Clip(list)
}

// ascending reports whether numbers are in order, and each is there once.
func ascending(list []int32) bool {
	for i := 1; i < len(list); i++ {
		if list[i-1] >= list[i] {
			return false
		}
	}
	return true
}

// without is the list without some partitions; topics that have none left are gone.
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

// drop is the list without some topics.
func (l Parts) drop(gone func(kafka.TopicID) bool) Parts {
	return slices.DeleteFunc(slices.Clone(l), func(t Part) bool { return gone(t.ID) })
}

// topicsOf reports whether a list has a topic.
func topicsOf(l Parts) func(kafka.TopicID) bool {
	return func(id kafka.TopicID) bool {
		_, found := l.find(id)
		return found
	}
}

// Keeps reports whether something is on record of one of the topics.
func (g *Group) Keeps(topics map[kafka.TopicID]bool) bool {
	p := g.status()
	for _, list := range []Parts{p.making, p.made, p.unmaking} {
		if slices.ContainsFunc(list, func(t Part) bool { return topics[t.ID] }) {
			return true
		}
	}
	return false
}
