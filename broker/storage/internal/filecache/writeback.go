package filecache

import (
	"context"

	"kvorum/internal/vfs"
)

// Left alone, the kernel collects gigabytes of dirty pages, and the flush of a rolled segment submits them together. An fsync of the metadata log on the same
// disk then waits behind them. Starting the writeback of each completed chunk keeps that backlog short. It makes nothing durable.

const (
	// chunkBytes is a multiple of the largest unit of the page cache, so an append never modifies a page that is being written.
	chunkBytes = 2 << 20
	// maxQueuedChunks lets a burst of 128 MiB exceed the speed of the disks without delaying an append.
	maxQueuedChunks = 64
)

type chunk struct {
	file     *File
	position int64
}

// Appended schedules the writeback of the chunks that a write of n bytes at position has completed. If the queue is full, the caller starts the writeback
// itself, which slows it down to the speed of its own disk.
func (h *File) Appended(position int64, n int) {
	for at := position - position%chunkBytes; at+chunkBytes <= position+int64(n); at += chunkBytes {
		c := chunk{h, at}
		select {
		case h.cache.dirty <- c:
		default:
			c.startWriteback()
		}
	}
}

// RunWriteback starts the writeback of queued chunks until ctx is done.
func (c *Cache) RunWriteback(ctx context.Context) {
	for {
		select {
		case next := <-c.dirty:
			next.startWriteback()
		case <-ctx.Done():
			return
		}
	}
}

// startWriteback leaves a closed file to the kernel, because its directory may have been renamed or deleted.
func (c chunk) startWriteback() {
	if f := c.file.acquireIfOpen(); f != nil {
		defer c.file.Release()
		vfs.StartWriteBack(f, c.position, chunkBytes)
	}
}

func (h *File) acquireIfOpen() vfs.File {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone || h.f == nil {
		return nil
	}
	h.users++
	return h.f
}
