package follower

import (
	"context"
	"errors"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/backoff"
)

// A bootstrap needs the bucket, so it runs in its own goroutine with its own connection. Its partition is delayed in the meantime. The fetcher's loop
// checks for the result whenever the delay expires, and changes the log itself.

const (
	// maxBootstraps limits the bootstraps that a broker runs concurrently.
	maxBootstraps = 16
	// The loop checks a bootstrap at intervals that double from firstBootstrapPoll to lastBootstrapPoll.
	firstBootstrapPoll, lastBootstrapPoll = 10 * time.Millisecond, 250 * time.Millisecond
	// An optional bootstrap is abandoned after maxOptionalBootstraps failures, which give the catalog time to load, or after a single timeout.
	maxOptionalBootstraps    = 6
	optionalBootstrapTimeout = 10 * time.Second
)

// bootstrapRetry has no jitter, which would shorten the time that an optional bootstrap gives the catalog.
var bootstrapRetry = backoff.Schedule{Initial: 100 * time.Millisecond, Max: 5 * time.Second}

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

// bootstrapReason returns whether a tiered partition should bootstrap instead of applying a response. moved means OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *fetcher) bootstrapReason(l *fetchState, a core.FetchResponse, moved bool) core.Bootstrap {
	switch {
	case moved:
		return core.RequiredBootstrap
	case a.Records && !l.copiesAll && f.client.FromLastTiered.Load() && core.MaySkipTiered(a, PositionOf(l.partition.Log())):
		return core.OptionalBootstrap
	default:
		return core.NoBootstrap
	}
}

func (f *fetcher) startBootstrap(ctx context.Context, l *fetchState, tier Tier, reason core.Bootstrap) {
	timeout := f.client.Fetch.Timeout
	if reason == core.OptionalBootstrap {
		timeout = min(timeout, optionalBootstrapTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	b, p := &bootstrap{reason: reason, requested: l.sent().FetchRequest, poll: firstBootstrapPoll, cancel: cancel, done: make(chan struct{})}, l.partition
	l.bootstrap = b
	f.delayFor(l, b.poll)
	f.bootstraps.Go(func() {
		defer close(b.done)
		defer cancel()
		if b.start, b.err = f.findRemoteStart(ctx, p, tier, b.requested); b.err != nil {
			b.err = errors.Join(b.err, ctx.Err())
		}
	})
}

// findRemoteStart runs outside the loop.
func (f *fetcher) findRemoteStart(ctx context.Context, p Replica, tier Tier, requested core.FetchRequest) (*storage.RemoteStart, error) {
	select {
	case f.set.bootstrapSlots <- struct{}{}:
		defer func() { <-f.set.bootstrapSlots }()
	case <-ctx.Done():
		return nil, errors.New("other partitions are still waiting for remote storage")
	}
	leader, err := f.client.Open(ctx, f.source, p, requested.LeaderEpoch)
	if err != nil {
		return nil, err
	}
	defer leader.Close()
	start, _, err := leader.RemoteStart(ctx, tier, requested, p.Log())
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
		if err = l.partition.RestartFromRemote(b.requested, *b.start); err == nil {
			f.resume(l)
			return
		}
	}
	l.failures++
	if b.reason == core.OptionalBootstrap && (err == nil || l.failures >= maxOptionalBootstraps || errors.Is(err, context.DeadlineExceeded)) {
		if err != nil {
			f.logger.Warn("cannot start after the last remote segment, copying the leader's local log", "partition", l.partition.Name(), "error", err)
		}
		l.copiesAll = true
		f.resume(l)
		return
	}
	if err != nil && l.failures >= 4 && l.failures&(l.failures-1) == 0 { // The first failures are normal while the catalog loads.
		f.logger.Warn("cannot start a follower from remote storage", "partition", l.partition.Name(), "failures", l.failures, "error", err)
	}
	f.delayFor(l, bootstrapRetry.Delay(l.failures))
}

// cancelBootstrap abandons a partition's bootstrap, if it has one.
func (l *fetchState) cancelBootstrap() {
	if l.bootstrap != nil {
		l.bootstrap.cancel()
	}
	l.bootstrap, l.copiesAll = nil, false
}
