package streams

import (
	"slices"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/internal/kafka"
)

// javaOrderComputed is like assignor.Names for a java.util.HashMap with the given initial capacity that was filled with computeIfAbsent. A new key goes to the
// front of its bucket, and the map resizes on the next call for any key. Apache Kafka's assignor uses this order to break ties between processes.
func javaOrderComputed(calls []string, capacity int) []string {
	var keys []string
	buckets, known := 1, make(map[string]bool, len(calls))
	for buckets < capacity {
		buckets *= 2
	}
	for _, key := range calls {
		if len(keys) > buckets*3/4 {
			buckets *= 2
		}
		if !known[key] {
			known[key], keys = true, append(keys, key)
		}
	}
	slices.Reverse(keys)
	return assignor.InBuckets(keys, kafka.HashCode, buckets)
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
