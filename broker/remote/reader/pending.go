package reader

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const (
	// retryInterval is the time after which a read is repeated if it waits for the catalog or for a free background read.
	retryInterval = 50 * time.Millisecond
	// catalogWait is how long the reads of a partition wait for the catalog before one of them fails. The wait then starts again, so that consumers
	// cannot send fetches in a tight loop.
	catalogWait = 2 * time.Second
	// maxWaiters limits the waiters of one background read. Further waiters are retried periodically, and maxRetries limits their number in total.
	maxWaiters = 1 << 10
	maxRetries = 1 << 16
)

var errOverloaded = errors.New("too many fetches are waiting for remote storage")

// readKey identifies the requests that can share a background read.
type readKey struct {
	partition core.Partition
	offset    kafka.Offset
	committed bool
}

// pendingRead is a read that runs in the background. Reader.mu guards waiters, done, result and err.
type pendingRead struct {
	key      readKey
	log      core.Log
	maxBytes int
	// reserved is the memory that was set aside for the read when it started.
	reserved  int64
	startedAt time.Time
	// removed is closed when the read leaves Reader.pending.
	removed chan struct{}

	waiters []func()
	done    bool
	result  Result
	err     error
}

// resume applies the quota, and waits for the request's background read. It returns errNotCached if the caller should read the cache, together with
// the background read if one has finished.
func (r *Reader) resume(p core.Partition, l core.Log, q Request) (finished *pendingRead, result Result, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return nil, Result{}, errStopped
	}
	read := r.pending[readKey{p, q.Offset, q.Committed}]
	switch delay := r.quotaDelay(); {
	case delay > 0:
		result, err = r.retryLater(q, delay)
	case read == nil:
		err = errNotCached
	case !read.done:
		if q.Download != nil { // A download that hangs must not hold up the other partitions of the fetch.
			q.Download.Active = r.config.Clock.Now().Sub(read.startedAt) < abandonTime
		}
		result, err = r.await(read, q)
	case !read.validFor(l, q):
		r.remove(read)
		err = errNotCached
	default:
		finished, err = read, errNotCached
	}
	return finished, result, err
}

// settle ends a finished background read. Its outcome replaces the outcome of the cached read if the cache has lost something since.
func (r *Reader) settle(read *pendingRead, q Request, result Result, err error) (Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, errNotCached) {
		result, err = read.result.within(q), read.err
	}
	if !q.Peek && (len(result.Records) > 0 || len(read.result.Records) == 0) {
		r.remove(read)
	}
	return result, err
}

// conclude turns the outcome of an attempt into the response to the caller, and counts it.
func (r *Reader) conclude(p core.Partition, l core.Log, q Request, result Result, m miss, err error) (Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
	case r.stopped:
		err = errStopped
	case errors.Is(err, errNotCached) && q.Download != nil && len(r.retries) < maxRetries:
		result = r.offerDownload(p, l, q, m)
	case errors.Is(err, errNotCached):
		result, err = r.startPending(p, l, q, 0)
	case errors.Is(err, errNotInCatalog) && r.waitsForCatalog(p):
		result, err = r.retryLater(q, retryInterval)
	}
	if result.Pending || q.Peek && err == nil {
		return result, nil
	}
	counts := r.countsOf(p.Topic)
	counts.FetchRequests++
	if err != nil {
		counts.FetchErrors++
		return Result{}, unavailable(p, err)
	}
	counts.FetchBytes += int64(len(result.Records))
	if r.meter.Bound > 0 {
		r.meter.Record(float64(len(result.Records)), r.config.Clock.Now())
	}
	return result, nil
}

// quotaDelay returns how long reads must wait for the fetch quota. r.mu must be held.
func (r *Reader) quotaDelay() time.Duration {
	if r.meter.Bound <= 0 {
		return 0
	}
	now := r.config.Clock.Now()
	delay := r.meter.Wait(now)
	if until := now.Add(delay); delay > 0 && until.After(r.throttledUntil) {
		r.throttled += min(delay, until.Sub(r.throttledUntil))
		r.throttledUntil = until
	}
	return delay
}

// waitsForCatalog reports whether a read that found no segment should wait instead of failing. r.mu must be held.
func (r *Reader) waitsForCatalog(p core.Partition) bool {
	now := r.config.Clock.Now()
	since, waiting := r.uncataloged[p]
	switch waited := now.Sub(since); {
	case !waiting || waited > 2*catalogWait:
		r.uncataloged[p] = now
	case waited >= catalogWait:
		delete(r.uncataloged, p)
		return false
	}
	return true
}

// startPending starts or joins the background read for a request. It takes over the reserved memory. r.mu must be held.
func (r *Reader) startPending(p core.Partition, l core.Log, q Request, reserved int64) (Result, error) {
	key := readKey{p, q.Offset, q.Committed}
	read := r.pending[key]
	switch {
	case read != nil:
		r.cache.unreserve(reserved)
	case len(r.pending) >= r.config.MaxPending:
		r.cache.unreserve(reserved)
		return r.retryLater(q, retryInterval)
	default:
		read = &pendingRead{key: key, log: l, maxBytes: q.MaxBytes, reserved: reserved, startedAt: r.config.Clock.Now(), removed: make(chan struct{})}
		r.pending[key] = read
		r.starts <- read
	}
	delete(r.tickets, key)
	return r.await(read, q)
}

// await registers a request with a background read. r.mu must be held.
func (r *Reader) await(read *pendingRead, q Request) (Result, error) {
	if read.done || len(read.waiters) >= maxWaiters {
		return r.retryLater(q, retryInterval)
	}
	if q.Wake != nil {
		read.waiters = append(read.waiters, q.Wake)
	}
	return Result{Pending: true, End: q.Offset}, nil
}

// retryLater wakes a request after at most the given delay. r.mu must be held.
func (r *Reader) retryLater(q Request, delay time.Duration) (Result, error) {
	if len(r.retries) >= maxRetries {
		return Result{}, errOverloaded
	}
	if q.Wake != nil {
		if at := r.config.Clock.Now().Add(delay); len(r.retries) == 0 || at.Before(r.retryAt) {
			r.retryAt = at
			r.retryTimer.Reset(delay)
		}
		r.retries = append(r.retries, q.Wake)
	}
	return Result{Pending: true, End: q.Offset}, nil
}

func (r *Reader) wakeRetries() {
	r.mu.Lock()
	due := r.retries
	r.retries = nil
	r.mu.Unlock()
	for _, wake := range due {
		wake()
	}
}

// runPending performs a background read, and retains its result until a fetch takes it or abandonTime passes.
func (r *Reader) runPending(ctx context.Context, read *pendingRead) {
	t := task{Reader: r, ctx: ctx, partition: read.key.partition, log: read.log, reserved: read.reserved}
	defer t.finish()
	result, err := t.read(Request{Offset: read.key.offset, MaxBytes: read.maxBytes, MinOne: true, Committed: read.key.committed})
	t.unreserve()
	r.fetchTimes.Observe(r.config.Clock.Now().Sub(read.startedAt))
	r.mu.Lock()
	waiters := read.waiters
	read.waiters, read.done, read.result, read.err = nil, true, result, err
	r.mu.Unlock()
	for _, wake := range waiters {
		wake()
	}
	loop.Await(ctx, r.config.Clock, read.removed, abandonTime)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.remove(read)
}

// remove forgets a finished background read. r.mu must be held.
func (r *Reader) remove(read *pendingRead) {
	if r.pending[read.key] == read {
		delete(r.pending, read.key)
		close(read.removed)
	}
}

// validFor reports whether the result still applies to the log, which may have been truncated or have lost local segments since the read started.
func (read *pendingRead) validFor(l core.Log, q Request) bool {
	return slices.Equal(read.log.Epochs, l.Epochs) && read.result.End <= readLimit(l, q) &&
		(!read.result.CheckLocal || read.log.LocalStart() == l.LocalStart())
}

// within shortens a result to the size limit of a request.
func (r Result) within(q Request) Result {
	if len(r.Records) <= max(q.MaxBytes, 0) {
		return r
	}
	size, end := 0, q.Offset
	for v, err := range batch.All(r.Records) {
		if err != nil || size+v.Size() > q.MaxBytes && (size > 0 || !q.MinOne) {
			break
		}
		size, end = size+v.Size(), v.EndOffset()
	}
	if size == 0 {
		return Result{End: end}
	}
	aborted := slices.DeleteFunc(slices.Clone(r.Aborted), func(a storage.AbortedTransaction) bool { return a.First >= end })
	return Result{Records: r.Records[:size:size], End: end, Aborted: aborted, CheckLocal: r.CheckLocal}
}
