package handler

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
)

// produceLists holds the per-partition slices of one Produce that the response does not refer to. They are pooled, like fetchLists.
type produceLists struct {
	in      []replica.ProducePartition
	at      []*kmsg.ProduceResponseTopicPartition // the response partition of each element of in
	results []replica.ProduceResult
}

var produceListPool = sync.Pool{New: func() any { return new(produceLists) }}

// grow reserves capacity for n partitions, up to the capacity that is pooled. A request may list many partitions that are rejected before the append.
func (l *produceLists) grow(n int) {
	n = min(n, maxPooledLists)
	l.in, l.at, l.results = slices.Grow(l.in, n), slices.Grow(l.at, n), slices.Grow(l.results, n)
}

// reset empties the lists and drops their references to the request.
func (l *produceLists) reset() {
	clear(l.in)
	clear(l.at)
	clear(l.results)
	l.in, l.at, l.results = l.in[:0], l.at[:0], l.results[:0]
}

// release returns the lists to the pool.
func (l *produceLists) release() {
	if l.reset(); cap(l.in) <= maxPooledLists {
		produceListPool.Put(l)
	}
}
