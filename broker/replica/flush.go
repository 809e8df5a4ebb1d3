package replica

import (
	"slices"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
)

// Flush returns when the appended records are as durable as flush.messages requires, and lets the high watermark pass them. It does no I/O for a topic
// that has opted out. Errors are protocol errors.
func (p *Partition) Flush() error {
	if !p.Log().FlushDue() {
		return nil
	}
	p.role.RLock()
	defer p.role.RUnlock()
	return p.flushInRole()
}

// flushInRole implements Flush. The caller must hold role.
func (p *Partition) flushInRole() error {
	if err := p.Log().CompleteFlush(); err != nil {
		return p.owner.failed(p, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.flushed()
	return nil
}

// flushed tells the leader core how much of the log is flushed. The caller must hold mu.
func (p *Partition) flushed() {
	p.step(core.Flushed{End: p.Log().FlushedEnd(), NowMs: p.owner.nowMs()})
}

// maxConcurrentFlushes limits the logs that one request flushes concurrently. Each waiting fsync occupies an OS thread. The first flush of a
// new log takes several fsyncs in sequence, so a lower limit would stall the first writes to a large topic on a slow disk.
const maxConcurrentFlushes = 128

// flushable is a *Partition or a follower.Replica.
type flushable interface {
	comparable
	Log() *storage.Log
	Flush() error
}

// FlushAll flushes the partitions of one request or response, and returns the errors. The partitions that use the write-ahead log share the
// fsync of the first one, and the others are flushed concurrently.
func FlushAll[P flushable](all []P) (failed map[P]error) {
	if len(all) > 1 && slices.ContainsFunc(all, func(p P) bool { return p.Log().NeedsOwnFlush() }) {
		return flushConcurrently(all)
	}
	for _, p := range all {
		failed = withError(failed, p, p.Flush())
	}
	return failed
}

func flushConcurrently[P flushable](all []P) (failed map[P]error) {
	errs := make([]error, len(all))
	var own errgroup.Group
	own.SetLimit(maxConcurrentFlushes)
	var shared []int
	for i, p := range all {
		if p.Log().NeedsOwnFlush() {
			own.Go(func() error { errs[i] = p.Flush(); return nil })
		} else {
			shared = append(shared, i)
		}
	}
	for _, i := range shared {
		errs[i] = all[i].Flush()
	}
	_ = own.Wait() // The functions return no errors.
	for i, err := range errs {
		failed = withError(failed, all[i], err)
	}
	return failed
}

// withError adds an error to a map, which stays nil until there is one.
func withError[P comparable](failed map[P]error, p P, err error) map[P]error {
	if err != nil && failed == nil {
		failed = map[P]error{}
	}
	if err != nil {
		failed[p] = err
	}
	return failed
}
