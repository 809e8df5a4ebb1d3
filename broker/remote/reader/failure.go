package reader

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
)

const (
	// After a failure, an item is not downloaded again for a time that doubles from minBackoff to maxBackoff.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// maxFailures limits the failures that are remembered.
	maxFailures = 1024
)

// failure is the latest error of an item. It is removed when the item has been read or its segment has been deleted.
type failure struct {
	item
	err     error
	count   int // of consecutive failures
	retryAt time.Time
	// offset is the offset at which an invalid batch should have begun.
	offset kafka.Offset
	// recorded is true once Config.Defective has returned true. The copies that listFailures returns share it.
	recorded *atomic.Bool
}

// recordFailure starts or extends the backoff of an item. c.mu must be held.
func (c *cache) recordFailure(it item, err error) *failure {
	f := c.failures[it.key]
	if f == nil {
		if len(c.failures) >= maxFailures {
			oldest := slices.MinFunc(slices.Collect(maps.Values(c.failures)), func(a, b *failure) int { return a.retryAt.Compare(b.retryAt) })
			delete(c.failures, oldest.key)
		}
		it.objects = nil
		f = &failure{item: it, recorded: new(atomic.Bool)}
		c.failures[it.key] = f
	}
	f.err, f.count = err, f.count+1
	f.retryAt = c.config.Clock.Now().Add(backoff.Schedule{Initial: minBackoff, Max: maxBackoff}.Delay(f.count))
	return f
}

func (c *cache) logFailure(it item, err error) {
	c.config.Logger.Warn("cannot read remote segment", "partition", it.partition.TopicPartition.String(), "segment", it.id.String(), "error", err)
}

// rejectBatch records an invalid batch, and evicts its fragment and its chunks up to number lastChunk so that the next read downloads them again. It
// does so once in each backoff period, which limits both the downloads and the time for which the invalid bytes remain cached.
func (c *cache) rejectBatch(it item, offset kafka.Offset, lastChunk int64, err error) {
	c.mu.Lock()
	if f := c.failures[it.key]; f != nil && c.config.Clock.Now().Before(f.retryAt) {
		c.mu.Unlock()
		return
	}
	c.recordFailure(it, err).offset = offset
	for k := (key{it.partition, it.id, chunkPart, it.n / it.objects.ChunkSize()}); k.n <= lastChunk; k.n++ {
		if e := c.entries[k]; e != nil && e.ready {
			c.remove(e)
		}
	}
	if e := c.entries[it.key]; e != nil {
		c.remove(e)
	}
	c.mu.Unlock()
	c.signal()
	c.logFailure(it, err)
}

// acceptBatches forgets the failures of the batches from first up to position end, which a read has verified.
func (c *cache) acceptBatches(first key, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.failures {
		if k.part == batchPart && k.id == first.id && k.n >= first.n && k.n < end && k.partition == first.partition {
			delete(c.failures, k)
		}
	}
}

// listFailures returns a copy of all failures.
func (c *cache) listFailures() []failure {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]failure, 0, len(c.failures))
	for _, f := range c.failures {
		all = append(all, *f)
	}
	return all
}

func (c *cache) forgetFailure(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.failures, k)
}
