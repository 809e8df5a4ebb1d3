package handler

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	"kvorum/protocol"
)

// fetchLists holds the per-partition slices of one Fetch. They are pooled, because a follower fetches all partitions that it shares with a leader, up
// to several thousand times a second.
type fetchLists struct {
	in      []replica.FetchPartition
	of      []*cachedPartition // aligned with in
	results []replica.FetchResult

	// partitions holds the partitions of the response in order. Each topic of the response refers to a range of it.
	partitions []kmsg.FetchResponseTopicPartition
	// records is aligned with partitions. The data stays in the segment files until the listener sends it.
	records []protocol.Source
	body    protocol.Body
}

var fetchListPool = sync.Pool{New: func() any { return new(fetchLists) }}

// maxPooledLists is the largest capacity that is pooled, so that a Fetch of very many partitions does not pin its memory.
const maxPooledLists = 4096

// maxPooledBody is the same limit for the encoded response, which can also contain many aborted transactions.
const maxPooledBody = 128 * maxPooledLists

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
	clear(l.partitions)
	clear(l.records)
	l.body.Reset()
	if max(cap(l.results), cap(l.partitions)) <= maxPooledLists && cap(l.body.Bytes) <= maxPooledBody {
		l.in, l.of, l.partitions, l.records = l.in[:0], l.of[:0], l.partitions[:0], l.records[:0]
		fetchListPool.Put(l)
	}
}
