package reader

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// A download is canceled after downloadTimeout plus the time that its size takes at minDownloadRate, in bytes per second.
const (
	downloadTimeout = 30 * time.Second
	minDownloadRate = 256 << 10
)

// run starts downloads and ends holds until ctx is done.
func (c *cache) run(ctx context.Context) {
	var downloads sync.WaitGroup
	defer downloads.Wait()
	defer close(c.stopped)
	timer := c.config.Clock.NewTimer(holdTime)
	defer timer.Stop()
	for ctx.Err() == nil {
		c.mu.Lock()
		now := c.config.Clock.Now()
		timer.Stop()
		for e := c.held.oldest(); e != nil; e = c.held.oldest() {
			if left := holdTime - now.Sub(e.usedAt); left > 0 {
				timer.Reset(left)
				break
			}
			e.moveTo(&c.idle)
		}
		for e := c.nextDownload(now); e != nil; e = c.nextDownload(now) {
			e.moveTo(nil)
			c.running++
			c.runningBytes += e.size
			downloads.Go(func() { c.download(ctx, e) })
		}
		c.evict(0)
		c.mu.Unlock()
		select {
		case <-c.changed:
		case <-timer.C():
		case <-ctx.Done():
		}
	}
}

// nextDownload returns a download that may start now, after it has freed the memory for it. c.mu must be held.
func (c *cache) nextDownload(now time.Time) *entry {
	if c.running >= c.threads {
		return nil
	}
	if e := c.wantedMetadata.oldest(); e != nil {
		// A read that holds a chunk may need an index before it can release the chunk, so metadata never waits for memory.
		c.evict(e.size)
		return e
	}
	c.starved = false
	if e := c.wantedChunks.oldest(); e != nil {
		// If waiting would not free enough memory, one download may exceed the limit.
		if c.evict(e.size) || c.running == 0 && c.held.bytes <= c.config.CacheBytes/2 {
			return e
		}
		c.starved = true
		return nil
	}
	e := c.readAhead.oldest()
	for ; e != nil && now.Sub(e.usedAt) >= holdTime; e = c.readAhead.oldest() {
		c.remove(e) // The consumer has left.
	}
	// Read-ahead leaves a quarter of the threads to the reads that wait.
	if e == nil || c.running >= max(1, c.threads*3/4) || !c.fitsReadAhead(e) || !c.evict(e.size) {
		return nil
	}
	return e
}

// fitsReadAhead reports whether read-ahead may occupy memory with an entry. It leaves half of the cache to the reads that wait. c.mu must be held.
func (c *cache) fitsReadAhead(e *entry) bool {
	return c.held.bytes+c.runningBytes+e.size <= c.config.CacheBytes/2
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
		e.size, e.ready, e.usedAt = size+entryOverhead, true, c.config.Clock.Now()
		if e.part == chunkPart {
			e.moveTo(&c.held)
		} else {
			e.moveTo(&c.metadata)
		}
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
