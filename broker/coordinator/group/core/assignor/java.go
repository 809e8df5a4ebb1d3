package assignor

import (
	"cmp"
	"encoding/binary"
	"unicode/utf8"

	"kvorum/internal/kafka"
)

// SortLikeJava sorts the members and their target assignments into the order in which Apache Kafka's coordinator iterates over them.
func (g *Group) SortLikeJava() {
	g.Members = javaOrder(g.Members, func(m Member) int32 { return kafka.HashCode(m.ID) })
	for i := range g.Members {
		m := &g.Members[i]
		m.Target = javaOrder(m.Target, func(t Topic) int32 { return hashOf(t.ID) })
		for j, t := range m.Target {
			if len(t.Partitions) > 1 {
				m.Target[j].Partitions = javaOrder(t.Partitions, func(n int32) int32 { return n })
			}
		}
	}
}

// Names returns strings in the iteration order of a Java HashSet.
func Names(names []string) []string { return javaOrder(names, kafka.HashCode) }

// ComputedNames is like Names for a java.util.HashMap with the given initial capacity that was filled with one computeIfAbsent per element of calls.
// Apache Kafka's sticky task assignor uses this order to break ties between processes.
func ComputedNames(calls []string, capacity int) (names []string) {
	t := newTable[string, struct{}](kafka.HashCode, capacity)
	for _, name := range calls {
		t.compute(name, func() struct{} { return struct{}{} })
	}
	for _, e := range t.entries() {
		names = append(names, e.key)
	}
	return names
}

// javaOrder returns keys in the iteration order of java.util.HashMap and HashSet, which is by bucket and then by insertion order. A table starts with 16
// buckets and doubles whenever it is more than three quarters full. Java converts a bucket with eight or more keys into a tree, which may have a
// different order. That case is rare and is not modeled.
func javaOrder[T any](keys []T, hash func(T) int32) []T {
	const minBuckets = 16
	buckets := minBuckets
	for len(keys) > buckets*3/4 {
		buckets *= 2
	}
	bucket := func(key T) int {
		h := uint32(hash(key))
		return int((h ^ h>>16) & uint32(buckets-1))
	}
	var few [minBuckets + 1]int
	next := few[:] // next output index for each bucket
	if buckets > minBuckets {
		next = make([]int, buckets+1)
	}
	for _, key := range keys {
		next[bucket(key)+1]++
	}
	for b := range buckets {
		next[b+1] += next[b]
	}
	ordered := make([]T, len(keys))
	for _, key := range keys {
		b := bucket(key)
		ordered[next[b]] = key
		next[b]++
	}
	return ordered
}

// hashOf implements Uuid.hashCode.
func hashOf(id kafka.TopicID) int32 {
	x := binary.BigEndian.Uint64(id[:8]) ^ binary.BigEndian.Uint64(id[8:])
	return int32(uint32(x>>32) ^ uint32(x))
}

// compareIDs implements Uuid.compareTo, which compares both halves as signed integers.
func compareIDs(a, b kafka.TopicID) int {
	half := func(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }
	return cmp.Or(cmp.Compare(half(a[:8]), half(b[:8])), cmp.Compare(half(a[8:]), half(b[8:])))
}

// compareText implements String.compareTo, which compares UTF-16 code units. Surrogate pairs therefore sort before U+E000 to U+FFFF.
func compareText(a, b string) int {
	for a != "" && b != "" {
		x, n := utf8.DecodeRuneInString(a)
		y, m := utf8.DecodeRuneInString(b)
		if x != y {
			if two := x > 0xffff; two != (y > 0xffff) && min(x, y) >= 0xe000 {
				return cmp.Compare(y, x)
			}
			return cmp.Compare(x, y)
		}
		a, b = a[n:], b[m:]
	}
	return cmp.Compare(len(a), len(b))
}
