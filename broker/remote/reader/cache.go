package reader

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/core"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

const (
	// abandonTime is the time after which the result of a background read is discarded, a prefetch that has not started is canceled, and an unused chunk
	// may be considered abandoned.
	abandonTime = 2 * time.Second
	// unusedTime is the time after which an unused entry is removed.
	unusedTime = 5 * time.Minute
	// entryOverhead approximates the memory that an entry needs in addition to its content.
	entryOverhead = 512
	// maxReadAheadQueue limits the read-ahead downloads that have not started.
	maxReadAheadQueue = 1024
)

// errNotCached means that a read that may not wait needs a download.
var errNotCached = errors.New("the data is not cached")

// entry is a cached item or its download. value and err are immutable once done is closed, and remain valid after an eviction.
type entry struct {
	item
	done  chan struct{}
	value any
	err   error

	// size is an estimate until the download ends.
	size int64
	// end is the offset at which the entry is released, if the entry is in cache.ending.
	end              kafka.Offset
	ready            bool
	waiters          int
	usedAt, loadedAt time.Time
	// queue is the list that contains the entry, or nil while its download runs.
	queue   *queue
	element *list.Element
}

// queue is a list of entries, oldest first.
type queue struct {
	entries list.List
	bytes   int64
}

func (q *queue) oldest() *entry {
	if first := q.entries.Front(); first != nil {
		return first.Value.(*entry)
	}
	return nil
}

// moveTo makes the entry the latest of a queue. With nil, it only removes the entry from its current queue.
func (e *entry) moveTo(q *queue) {
	if q != nil && q == e.queue {
		q.entries.MoveToBack(e.element)
		return
	}
	if e.queue != nil {
		e.queue.entries.Remove(e.element)
		e.queue.bytes -= e.size
	}
	if e.queue, e.element = q, nil; q != nil {
		e.element = q.entries.PushBack(e)
		q.bytes += e.size
	}
}

// cache holds manifests, indexes and chunks, and schedules their downloads.
type cache struct {
	config Config
	// changed tells run that a download may be able to start.
	changed chan struct{}
	stopped chan struct{}

	mu       sync.Mutex
	entries  map[key]*entry
	failures map[key]*failure
	// Downloads start from these queues, in this order of priority.
	wantedMetadata, wantedChunks, readAhead queue
	// Downloaded entries are in one of these queues, which are listed in the order of eviction. idle has the records that were read, and beginnings the
	// fragments of partitions that wait for their next chunk.
	idle, abandoned, unread, beginnings, metadata queue
	// ending has the entries whose last records a read has returned.
	ending           map[core.Partition][]*entry
	threads, running int
	// runningBytes is reserved for running downloads, and copiedBytes for the batches that background reads have copied out of chunks.
	runningBytes, copiedBytes     int64
	hits, misses, downloadedBytes int64
	// reservedBytes is for background reads that have yet to request their chunk. If the manifest is not cached, they reserve chunkEstimate.
	reservedBytes, chunkEstimate int64
	// stalledAt is the last time at which a fetch had nothing to return until a download ended, and fullAt the last time at which that download did not fit.
	stalledAt, fullAt time.Time
}

func newCache(c Config) *cache {
	return &cache{
		config: c, changed: make(chan struct{}, 1), stopped: make(chan struct{}), entries: map[key]*entry{}, failures: map[key]*failure{},
		ending: map[core.Partition][]*entry{}, threads: defaultThreads, chunkEstimate: min(defaultChunkSize, c.CacheBytes/64),
	}
}

// lookup returns a cached item, the error of its recent download, or errNotCached.
func (c *cache) lookup(k key) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lookupLocked(k)
}

func (c *cache) lookupLocked(k key) (any, error) {
	now := c.config.Clock.Now()
	if e := c.entries[k]; e != nil && e.ready {
		c.hits++
		c.use(e, now)
		return e.value, nil
	}
	if f := c.failures[k]; f != nil && now.Before(f.retryAt) {
		return nil, f.err
	}
	return nil, errNotCached
}

// get returns an item, and waits for its download if necessary. A download that has started continues if ctx is done. queued is called before the wait.
func (c *cache) get(ctx context.Context, it item, queued func()) (any, error) {
	c.mu.Lock()
	if value, err := c.lookupLocked(it.key); !errors.Is(err, errNotCached) {
		c.mu.Unlock()
		return value, err
	}
	wanted := &c.wantedMetadata
	if it.part == chunkPart {
		wanted = &c.wantedChunks
	}
	e := c.request(it, wanted)
	c.misses++
	e.waiters++
	c.mu.Unlock()
	if queued != nil {
		queued()
	}
	var err error
	select {
	case <-e.done:
		return e.value, e.err
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-c.stopped:
		err = errStopped
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.waiters--; e.waiters == 0 && e.queue == wanted {
		c.remove(e)
	}
	return nil, err
}

// prefetch requests a download with low priority. If the item is cached, prefetch returns it.
func (c *cache) prefetch(it item) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mayPrefetch(it) {
		return nil
	}
	e, now := c.request(it, &c.readAhead), c.config.Clock.Now()
	if e.usedAt = now; !e.ready {
		return nil
	}
	if e.part != chunkPart || e.queue == &c.unread || c.fitsReadAhead(e) {
		c.use(e, now)
	}
	return e.value
}

func (c *cache) mayPrefetch(it item) bool {
	f := c.failures[it.key]
	return c.entries[it.key] != nil || (f == nil || !c.config.Clock.Now().Before(f.retryAt)) && c.readAhead.entries.Len() < maxReadAheadQueue
}

// request returns the entry of an item. Unless its download has started, the entry is then in the given queue or in one with a higher priority.
func (c *cache) request(it item, q *queue) *entry {
	e := c.entries[it.key]
	if e == nil {
		e = &entry{item: it, done: make(chan struct{}), size: it.estimate() + entryOverhead, usedAt: c.config.Clock.Now()}
		c.entries[it.key] = e
	} else if e.queue != &c.readAhead || q == &c.readAhead {
		return e
	}
	e.moveTo(q)
	c.signal()
	return e
}

func (c *cache) remove(e *entry) {
	c.forgetEnd(e)
	e.moveTo(nil)
	delete(c.entries, e.key)
}

// use records the use of a downloaded entry.
func (c *cache) use(e *entry, now time.Time) {
	switch {
	case e.part == manifestPart || e.part == indexPart:
		e.moveTo(&c.metadata)
	case e.queue == &c.beginnings:
		e.moveTo(&c.beginnings)
	default:
		e.moveTo(&c.unread)
	}
	e.usedAt = now
}

// charge counts memory outside the entries toward the limit. A negative amount returns it.
func (c *cache) charge(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copiedBytes += bytes
	c.forceEvict(0)
	c.signal()
}

func (c *cache) setThreads(threads int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.threads = threads
	c.signal()
}

func (c *cache) signal() { loop.Wake(c.changed) }

func (c *cache) usedBytes() int64 {
	return c.metadata.bytes + c.idle.bytes + c.abandoned.bytes + c.unread.bytes + c.beginnings.bytes + c.runningBytes + c.copiedBytes
}

// evict removes entries until the given number of bytes is free, and reports whether it succeeded. It removes no unread records. Manifests and indexes
// are small and cost a round trip each, so they are retained while they use at most a quarter of the cache.
func (c *cache) evict(bytes int64) bool {
	for c.usedBytes()+bytes > c.config.CacheBytes {
		victim := cmp.Or(c.idle.oldest(), c.abandoned.oldest())
		if c.metadata.bytes > c.config.CacheBytes/4 {
			victim = c.metadata.oldest()
		}
		if victim == nil {
			return false
		}
		c.remove(victim)
	}
	return true
}

// forceEvict is like evict, but also removes unread records if necessary, least recently used first.
func (c *cache) forceEvict(bytes int64) bool {
	for !c.evict(bytes) {
		victim := cmp.Or(c.unread.oldest(), c.beginnings.oldest())
		if victim == nil {
			return false
		}
		c.remove(victim)
	}
	return true
}

// removeUnused frees the memory of entries that no read has used recently.
func (c *cache) removeUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.config.Clock.Now()
	for _, q := range []*queue{&c.idle, &c.abandoned, &c.unread, &c.beginnings, &c.metadata} {
		for e := q.oldest(); e != nil && now.Sub(e.usedAt) >= aging.Scale(unusedTime); e = q.oldest() {
			c.remove(e)
		}
	}
}
