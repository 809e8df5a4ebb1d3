package streams

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
)

// javaOrder returns keys in the iteration order of a java.util.HashMap with the given initial number of buckets, which is a power of two. The order is by
// bucket and then by insertion. Apache Kafka's assignor uses this order to break ties between members.
func javaOrder(keys []string, buckets int) []string {
	for len(keys) > buckets*3/4 {
		buckets *= 2
	}
	return inBuckets(keys, buckets)
}

// javaOrderComputed is like javaOrder for a map that was filled with computeIfAbsent. A new key goes to the front of its bucket, and the map resizes on
// the next call for any key.
func javaOrderComputed(calls []string, buckets int) []string {
	var keys []string
	known := make(map[string]bool, len(calls))
	for _, key := range calls {
		if len(keys) > buckets*3/4 {
			buckets *= 2
		}
		if !known[key] {
			known[key], keys = true, append(keys, key)
		}
	}
	slices.Reverse(keys)
	return inBuckets(keys, buckets)
}

// inBuckets sorts keys by bucket and preserves the order within each bucket.
func inBuckets(keys []string, buckets int) []string {
	type placed struct {
		key    string
		bucket uint32
	}
	list := make([]placed, len(keys))
	for i, key := range keys {
		h := uint32(kafka.HashCode(key))
		list[i] = placed{key, (h ^ h>>16) & uint32(buckets-1)}
	}
	slices.SortStableFunc(list, func(a, b placed) int { return cmp.Compare(a.bucket, b.bucket) })
	ordered := make([]string, len(keys))
	for i, p := range list {
		ordered[i] = p.key
	}
	return ordered
}

// defaultBuckets is the default initial number of buckets of a HashMap.
const defaultBuckets = 16

// bucketsFor returns the number of buckets of a HashMap with the given initial capacity.
func bucketsFor(keys int) int {
	buckets := 1
	for buckets < keys {
		buckets *= 2
	}
	return buckets
}

// queue emulates java.util.PriorityQueue with container/heap, including the way that Java breaks ties.
type queue[T any] struct {
	items []T
	load  func(T) float64
}

// Len implements heap.Interface.
func (q *queue[T]) Len() int { return len(q.items) }

// Less implements heap.Interface.
func (q *queue[T]) Less(i, j int) bool { return q.load(q.items[i]) < q.load(q.items[j]) }

// Swap implements heap.Interface.
func (q *queue[T]) Swap(i, j int) { q.items[i], q.items[j] = q.items[j], q.items[i] }

// Push implements heap.Interface.
func (q *queue[T]) Push(x any) { q.items = append(q.items, x.(T)) }

// Pop implements heap.Interface.
func (q *queue[T]) Pop() any {
	last := len(q.items) - 1
	x := q.items[last]
	q.items = q.items[:last]
	return x
}
