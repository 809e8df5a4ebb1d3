package replica

import (
	"context"
	"errors"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
)

// A bootstrap needs the bucket, so it runs in its own goroutine with its own connection. Its partition is delayed in the meantime. The fetcher's loop
// checks for the result whenever the delay expires, and changes the log itself.

const (
	// maxBootstraps limits the bootstraps that a broker runs concurrently.
	maxBootstraps = 16
	// The loop checks a bootstrap at intervals that double from firstBootstrapPoll to lastBootstrapPoll.
	firstBootstrapPoll, lastBootstrapPoll = 10 * time.Millisecond, 250 * time.Millisecond
	// A failed bootstrap is retried after a delay that doubles from firstBootstrapRetry to lastBootstrapRetry.
	firstBootstrapRetry, lastBootstrapRetry = 100 * time.Millisecond, 5 * time.Second
	// An optional bootstrap is abandoned after maxOptionalBootstraps failures, which give the catalog time to load, or after a single timeout.
	maxOptionalBootstraps    = 6
	optionalBootstrapTimeout = 10 * time.Second
)

// bootstrap is one attempt to find a follower's starting point in remote storage.
type bootstrap struct {
	reason    core.Bootstrap
	requested core.FetchRequest
	poll      time.Duration
	cancel    context.CancelFunc

	done  chan struct{} // closed when start and err are set
	start *storage.RemoteStart
	err   error
}

// bootstrapReason returns whether a partition should bootstrap instead of applying a response. moved means OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *fetcher) bootstrapReason(l *fetchState, a core.FetchResponse, moved bool) core.Bootstrap {
	switch {
	case !f.ps.tiered(l.partition.Log()):
		return core.NoBootstrap
	case moved:
		return core.RequiredBootstrap
	case a.Records && !l.copiesAll && f.ps.remoteTuning.Load().FollowerFromLastTiered && core.MaySkipTiered(a, l.partition.position()):
		return core.OptionalBootstrap
	default:
		return core.NoBootstrap
	}
}

func (f *fetcher) startBootstrap(ctx context.Context, l *fetchState, reason core.Bootstrap) {
	timeout := f.ps.rules.Timeout
	if reason == core.OptionalBootstrap {
		timeout = min(timeout, optionalBootstrapTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	b, p := &bootstrap{reason: reason, requested: l.sent.FetchRequest, poll: firstBootstrapPoll, cancel: cancel, done: make(chan struct{})}, l.partition
	l.bootstrap = b
	f.delayFor(l, b.poll)
	f.bootstraps.Go(func() {
		defer close(b.done)
		defer cancel()
		if b.start, b.err = f.findRemoteStart(ctx, p, b.requested); b.err != nil {
			b.err = errors.Join(b.err, ctx.Err())
		}
	})
}

// findRemoteStart runs outside the loop.
func (f *fetcher) findRemoteStart(ctx context.Context, p *Partition, requested core.FetchRequest) (*storage.RemoteStart, error) {
	select {
	case f.ps.bootstrapSlots <- struct{}{}:
		defer func() { <-f.ps.bootstrapSlots }()
	case <-ctx.Done():
		return nil, errors.New("other partitions are still waiting for remote storage")
	}
	link, err := f.ps.dial(ctx, f.source)
	if err != nil {
		return nil, err
	}
	defer link.Close()
	q := remoteStartQuery{p: p, at: requested, replicaLog: p.Log(), link: link}
	start, _, err := q.find(ctx)
	return start, err
}

// checkBootstrap applies the result of a partition's bootstrap if it has finished, and resumes or delays the partition.
func (f *fetcher) checkBootstrap(l *fetchState) {
	b := l.bootstrap
	select {
	case <-b.done:
	default:
		b.poll = min(2*b.poll, lastBootstrapPoll)
		f.delayFor(l, b.poll)
		return
	}
	l.bootstrap = nil
	err := b.err
	if err == nil && b.start != nil {
		if err = l.partition.restartFromRemote(b.requested, *b.start); err == nil {
			f.resume(l)
			return
		}
	}
	l.failures++
	if b.reason == core.OptionalBootstrap && (err == nil || l.failures >= maxOptionalBootstraps || errors.Is(err, context.DeadlineExceeded)) {
		if err != nil {
			f.logger.Warn("cannot start after the last remote segment, copying the leader's local log", "partition", l.partition.name, "error", err)
		}
		l.copiesAll = true
		f.resume(l)
		return
	}
	if err != nil && l.failures >= 4 && l.failures&(l.failures-1) == 0 { // The first failures are normal while the catalog loads.
		f.logger.Warn("cannot start a follower from remote storage", "partition", l.partition.name, "failures", l.failures, "error", err)
	}
	f.delayFor(l, min(firstBootstrapRetry<<min(l.failures-1, 10), lastBootstrapRetry))
}

// cancelBootstrap abandons a partition's bootstrap, if it has one.
func (l *fetchState) cancelBootstrap() {
	if l.bootstrap != nil {
		l.bootstrap.cancel()
	}
	l.bootstrap, l.copiesAll = nil, false
}
