package metadatalog

import (
	"sort"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// chunkBytes is the size of a cache chunk. It is small enough for an idle node, and large enough that a tail read of several batches usually fits in
// one chunk.
const chunkBytes = 64 << 10

// cache holds the log's latest batches in memory, so that readers at the tail (every caught-up broker) need no Pebble read and no copy. Cached bytes
// are never modified or moved, so a reader's slice stays valid after a reset and after eviction. The cache is guarded by the Store's mutex.
type cache struct {
	limit  int // in bytes; the oldest chunks are evicted while size exceeds it
	size   int
	chunks []*chunk // contiguous offsets; new batches go to the last chunk
}

// chunk is a sequence of whole batches.
type chunk struct {
	base kafka.Offset
	buf  []byte
	ends []chunkEnd
}

// chunkEnd is the exclusive end offset and byte position of one batch in a chunk.
type chunkEnd struct {
	offset kafka.Offset
	at     int
}

func (c *chunk) end() kafka.Offset { return c.ends[len(c.ends)-1].offset }

// add caches a batch that was appended to the log.
func (c *cache) add(v batch.View) {
	if c.limit <= 0 {
		return
	}
	last := c.lastChunk()
	if last != nil && last.end() != v.BaseOffset() {
		c.clear()
		last = nil
	}
	if last == nil || len(last.buf)+v.Size() > cap(last.buf) {
		last = &chunk{base: v.BaseOffset(), buf: make([]byte, 0, max(chunkBytes, v.Size()))}
		c.chunks = append(c.chunks, last)
		c.size += cap(last.buf)
		c.evict()
	}
	last.buf = append(last.buf, v...)
	last.ends = append(last.ends, chunkEnd{v.EndOffset(), len(last.buf)})
}

func (c *cache) lastChunk() *chunk {
	if len(c.chunks) == 0 {
		return nil
	}
	return c.chunks[len(c.chunks)-1]
}

// evict drops the oldest chunks until the cache is within its limit. It never drops the last chunk.
func (c *cache) evict() {
	for len(c.chunks) > 1 && c.size > c.limit {
		c.size -= cap(c.chunks[0].buf)
		c.chunks[0] = nil
		c.chunks = c.chunks[1:]
	}
}

// trim drops the chunks that end at or before the log start offset. A chunk that straddles it may stay, because offsets before the start are never
// read.
func (c *cache) trim(start kafka.Offset) {
	for len(c.chunks) > 0 && c.chunks[0].end() <= start {
		c.size -= cap(c.chunks[0].buf)
		c.chunks = c.chunks[1:]
	}
}

func (c *cache) clear() { c.chunks, c.size = nil, 0 }

// read returns whole batches, starting with the one that contains from. It returns at most maxBytes, but at least one batch, or nil if from is not
// cached. The result aliases the cache's memory.
func (c *cache) read(from kafka.Offset, maxBytes int) []byte {
	i := sort.Search(len(c.chunks), func(i int) bool { return c.chunks[i].end() > from })
	if i == len(c.chunks) || c.chunks[i].base > from {
		return nil
	}
	ch := c.chunks[i]
	first := sort.Search(len(ch.ends), func(i int) bool { return ch.ends[i].offset > from })
	begin := 0
	if first > 0 {
		begin = ch.ends[first-1].at
	}
	above := first + sort.Search(len(ch.ends)-first, func(i int) bool { return ch.ends[first+i].at-begin > maxBytes })
	stop := ch.ends[max(above-1, first)].at
	return ch.buf[begin:stop:stop]
}
