package reader

import (
	"context"
	"fmt"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
)

// A download is canceled after downloadTimeout plus the time that its size takes at minDownloadRate, in bytes per second.
const (
	downloadTimeout = 30 * time.Second
	minDownloadRate = 256 << 10
)

// run starts downloads until ctx is done.
func (c *cache) run(ctx context.Context) {
	var downloads sync.WaitGroup
	defer downloads.Wait()
	defer close(c.stopped)
	for ctx.Err() == nil {
		c.mu.Lock()
		now := c.config.Clock.Now()
		for e := c.nextDownload(now); e != nil; e = c.nextDownload(now) {
			e.moveTo(nil)
			c.running++
			c.runningBytes += e.size
			downloads.Go(func() { c.download(ctx, e) })
		}
		c.forceEvict(0)
		c.mu.Unlock()
		loop.Await(ctx, c.config.Clock, c.changed, loop.Forever)
	}
}

// nextDownload returns a download that may start now, after it has freed the memory for it. c.mu must be held.
func (c *cache) nextDownload(now time.Time) *entry {
	if c.running >= c.threads {
		return nil
	}
	if e := c.wantedMetadata.oldest(); e != nil {
		c.forceEvict(e.size)
		return e
	}
	if e := c.wantedChunks.oldest(); e != nil {
		// The download waits only if running downloads fill the cache. A chunk that is too large for the cache exceeds the limit.
		if c.running > 0 && c.runningBytes+c.copiedBytes+c.metadata.bytes+e.size > c.config.CacheBytes {
			return nil
		}
		c.forceEvict(e.size)
		return e
	}
	e := c.readAhead.oldest()
	for ; e != nil && now.Sub(e.usedAt) >= abandonTime; e = c.readAhead.oldest() {
		c.remove(e) // The consumer has left.
	}
	// Read-ahead leaves a quarter of the threads to the reads that wait.
	if e == nil || c.running >= max(1, c.threads*3/4) || !c.fitsReadAhead(e) || !c.evict(e.size) {
		return nil
	}
	return e
}

// fitsReadAhead reports whether read-ahead may occupy memory with an entry. It leaves half of the cache to the reads that wait, so the memory of a
// finished chunk goes to a deferred partition. c.mu must be held.
func (c *cache) fitsReadAhead(e *entry) bool {
	return c.neededBytes()+e.size <= c.config.CacheBytes/2
}

// download loads an entry and publishes the outcome.
func (c *cache) download(ctx context.Context, e *entry) {
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := downloadTimeout + time.Duration(e.size/minDownloadRate)*time.Second
	timer := c.config.Clock.AfterFunc(timeout, func() { cancel(fmt.Errorf("the download did not finish within %v", timeout)) })
	value, size, err := e.load(limited, c.config)
	timer.Stop()
	if err != nil && limited.Err() != nil {
		err = fmt.Errorf("%w: %w", context.Cause(limited), err)
	}

	c.mu.Lock()
	c.running--
	c.runningBytes -= e.size
	e.value, e.err, e.objects = value, err, nil
	if err == nil {
		e.size, e.ready, e.loadedAt = size+entryOverhead, true, c.config.Clock.Now()
		c.use(e, e.loadedAt)
		if m, ok := value.(*manifest); ok {
			c.chunkEstimate = item{key: key{part: chunkPart}, objects: m.Reader}.estimate() + entryOverhead
		}
		c.forceEvict(0)
		c.downloadedBytes += size
		delete(c.failures, e.key)
	} else {
		c.remove(e)
		c.recordFailure(e.item, err)
	}
	c.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		c.logFailure(e.item, err)
	}
	close(e.done)
	c.signal()
}
