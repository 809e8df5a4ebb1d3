package replica

import (
	"context"
	"errors"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// A starting broker may have thousands of logs on disk, and clients need only a few of them first. Publish therefore hosts a partition whose log is
// on disk without opening it. Such a partition is cold. The first request for it opens the log and applies the role from the image, and a background
// goroutine opens the rest. Startup time thus does not grow with the number of logs or with the recovery work after a crash.

// pendingState is the latest state that the image assigns to a partition that is not open yet. Publish replaces it, and ensureOpen consumes it.
type pendingState struct {
	assignment
	image    *image.Image
	settings *settings
}

// pendingIn returns the state that im assigns to the partition. im must contain the partition.
func (p *Partition) pendingIn(im *image.Image, set *settings) *pendingState {
	return &pendingState{p.assignmentIn(im), im, set}
}

// updatePending replaces the pending state of a cold partition. It returns false if the partition is no longer cold.
func (p *Partition) updatePending(c *pendingState) bool {
	for old := p.cold.Load(); old != nil; old = p.cold.Load() {
		if p.cold.CompareAndSwap(old, c) {
			return true
		}
	}
	return false
}

// ensureOpen opens a cold partition. It returns when the partition is open or has failed.
func (p *Partition) ensureOpen() {
	p.openMu.Lock()
	defer p.openMu.Unlock()
	for c := p.cold.Load(); c != nil; c = p.cold.Load() {
		p.openAndApply(c)
		p.cold.CompareAndSwap(c, nil) // fails if Publish has stored a newer state
	}
}

// openAndApply opens the partition's log and applies the state from the image. The caller must hold openMu.
func (p *Partition) openAndApply(c *pendingState) {
	setting := c.settings.of(p.name.Topic)
	l := p.log.Load()
	if l != nil {
		l.SetConfig(setting.log)
	}
	if setting.log.TieringUnavailable {
		p.refuseTiered(c.assignment, c.image)
		return
	}
	p.endRefusal()
	if l == nil {
		if err := p.owner.openLog(p, c.assignment, c.image, c.settings); err != nil {
			p.openFailed(err)
			return
		}
	}
	if p.checkHeld(c); p.fault() == nil {
		p.applyRole(c.assignment, p.owner.coreState(c.assignment, c.image, setting.minISR))
	}
}

// openFailed takes a partition offline because its log could not be opened. The caller must hold openMu.
func (p *Partition) openFailed(err error) {
	if errors.Is(err, errUnconfirmed) {
		p.owner.logger.Warn("not creating a log until a controller confirms the partition", "partition", p.name)
	} else {
		p.owner.logger.Error("cannot open log", "partition", p.name, "error", err)
	}
	if p.exhausted = vfs.Exhausted(err); p.exhausted {
		loop.Wake(p.owner.openExhausted)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone = errcode.KafkaStorageError.Err()
}

// AwaitPublished blocks until the first image has been published or ctx is done (logdirs.Metadata).
func (ps *Partitions) AwaitPublished(ctx context.Context) {
	select {
	case <-ps.published:
	case <-ctx.Done():
	}
}

// openCold opens the cold partitions whenever Publish has added some. It opens one at a time to leave CPU time for clients.
func (ps *Partitions) openCold(ctx context.Context) {
	for {
		select {
		case <-ps.coldAdded:
		case <-ctx.Done():
			return
		}
		for _, p := range ps.Hosted() {
			if ctx.Err() != nil {
				return
			}
			if p.cold.Load() != nil {
				p.ensureOpen()
			}
		}
	}
}

// exhaustedRetryDelay is the pause before another attempt to open a log that lacked disk space or file descriptors.
const exhaustedRetryDelay = 5 * time.Second

// retryExhausted opens the logs that lacked disk space or file descriptors, until ctx is done. Package logdirs retries only the logs that it already lists,
// which a log is not while its directory has yet to be renamed.
func (ps *Partitions) retryExhausted(ctx context.Context) {
	for {
		if loop.Await(ctx, ps.clock, ps.openExhausted, loop.Forever); !loop.Sleep(ctx, ps.clock, exhaustedRetryDelay) {
			return
		}
		for _, p := range ps.Hosted() {
			if ctx.Err() == nil && p.Log() == nil && p.cold.Load() == nil {
				p.retryIfExhausted()
			}
		}
	}
}

func (p *Partition) retryIfExhausted() {
	p.openMu.Lock()
	defer p.openMu.Unlock()
	if p.exhausted && p.Log() == nil {
		p.exhausted = false
		p.owner.retryOpen(p)
	}
}

// known returns the hosted partition tp without opening it, or nil if it is not hosted.
func (ps *Partitions) known(tp kafka.TopicPartition) *Partition {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return ps.hosted[tp]
}

// LogIfOpen returns the log of a hosted partition, or nil if it is not open. It does no I/O.
func (ps *Partitions) LogIfOpen(tp kafka.TopicPartition) *storage.Log {
	if p := ps.known(tp); p != nil {
		return p.Log()
	}
	return nil
}

// getOpen returns the hosted partition tp and opens it if necessary. It returns nil if tp is not hosted.
func (ps *Partitions) getOpen(tp kafka.TopicPartition) *Partition {
	p := ps.known(tp)
	if p != nil && p.cold.Load() != nil {
		p.ensureOpen()
	}
	return p
}

// coldLeader reports whether the partition is cold and this broker will lead it once it is open.
func (p *Partition) coldLeader() bool {
	c := p.cold.Load()
	return c != nil && c.state.Leader == p.owner.self
}

// retryOpen retries opening a partition whose log could not be opened before. The caller must hold openMu.
func (ps *Partitions) retryOpen(p *Partition) {
	im := ps.image.Load()
	if !hosts(p.assignmentIn(im).state, ps.self) {
		return // the next Publish removes the partition
	}
	p.mu.Lock()
	p.gone = nil
	p.mu.Unlock()
	p.openAndApply(p.pendingIn(im, ps.newSettings(im)))
}
