package handler

import (
	"slices"
	"sync"

	"kvorum/broker/replica"
)

// fetchLists holds the per-partition slices of one Fetch. They are pooled, because a follower fetches all partitions that it shares with a leader, up
// to several thousand times a second.
type fetchLists struct {
	in      []replica.FetchPartition
	of      []*cachedPartition // aligned with in
	results []replica.FetchResult
}

var fetchListPool = sync.Pool{New: func() any { return new(fetchLists) }}

// maxPooledLists is the largest capacity that is pooled, so that a Fetch of very many partitions does not pin its memory.
const maxPooledLists = 4096

// grow reserves capacity for n more partitions.
func (l *fetchLists) grow(n int) {
	l.in, l.of, l.results = slices.Grow(l.in, n), slices.Grow(l.of, n), slices.Grow(l.results, n)
}

// drop discards the results and releases their file references.
func (l *fetchLists) drop() {
	replica.ReleaseAll(l.results)
	clear(l.results)
	l.results = l.results[:0]
}

// release drops the results and returns the lists to the pool.
func (l *fetchLists) release() {
	l.drop()
	clear(l.in)
	clear(l.of)
	if cap(l.results) <= maxPooledLists {
		l.in, l.of = l.in[:0], l.of[:0]
		fetchListPool.Put(l)
	}
}
