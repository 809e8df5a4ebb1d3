package follower

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
)

// fetcher replicates the partitions that one other broker leads (ReplicaFetcherThread in Apache Kafka). It has one loop, one connection and one fetch
// session (KIP-227), so a request lists only the partitions whose position has changed. Each partition's core decides what to request and how to
// interpret the response.
type fetcher struct {
	set    *Fetchers
	client *Client
	source kafka.BrokerID
	logger *slog.Logger

	wake chan struct{} // capacity 1; signals that posted is not empty
	// hasPartitions is true while states is not empty.
	hasPartitions atomic.Bool
	// connected is true while link is not nil.
	connected atomic.Bool

	mu     sync.Mutex
	posted map[Replica]fetchChange
	// pending is nil unless a request is in flight.
	pending recallFunc
	// abort makes the loop abandon its connection, even while it is connecting. It is nil until the loop runs.
	abort context.CancelFunc

	// The loop owns the remaining fields.
	link        Link
	incarnation kafka.UUID // of the source broker when link was opened
	wasIdle     bool       // link has been unused, so a firewall may have dropped its state
	bootstraps  sync.WaitGroup
	session     fetch.Session[Request]
	touched     []*fetchState // partitions whose position may differ from the one in the session
	states      map[partitionKey]*fetchState
	delayed     map[*fetchState]struct{} // partitions that are not fetched until their delay expires
	failures    int                      // consecutive failures of the source broker
	sentAt      time.Time                // when the latest fetch was sent
	parkFor     time.Duration            // how long the leader can park the next fetch; 0 if it has not allowed that
	activeUntil time.Time                // no fetch is parked before this time
	sweepAt     time.Time                // next time at which all partitions are checked
	// diverged holds the partitions of the current response that must be truncated.
	diverged []*divergence
	// flushTimes are the times that it took to append and flush the last two responses, which is how many a record can wait for.
	flushTimes [2]time.Duration
	// missedOffsets is true if a replica has ignored the log start offset and the high watermark in a response. Only a new session repeats them.
	missedOffsets bool
	// jitter shortens the backoff. It is between 0 and 1, and changes with each fetch, so the partitions that fail in one response are retried in one request.
	jitter float64
}

// fetchChange is a change to a fetcher's set of partitions.
type fetchChange uint8

const (
	stopFetching fetchChange = iota
	startFetching
)

// fetchState is a fetcher's state for one partition.
type fetchState struct {
	key          partitionKey
	partition    Replica
	entry        fetch.Partition[Request]
	touched      bool      // the partition is in fetcher.touched
	delayedUntil time.Time // zero unless the partition is delayed
	failures     int       // consecutive failures
	// bootstrap is nil unless the partition waits for remote storage. copiesAll is true if an optional bootstrap has failed or found nothing to skip.
	bootstrap *bootstrap
	copiesAll bool
	// pace is nil unless the replica is throttled.
	pace *core.Pace
}

// partitionKey identifies a partition in a response, which has no topic names.
type partitionKey struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// sent returns the position of the latest fetch.
func (l *fetchState) sent() Request { return l.entry.Position() }

// sweepInterval is the interval at which the fetcher checks for partitions whose log start offset was moved by retention rather than by a fetch.
const sweepInterval = time.Second

func newFetcher(set *Fetchers, key fetcherKey) *fetcher {
	return &fetcher{
		set: set, client: set.client, source: key.source, logger: set.client.Log.With("source", key.source),
		wake: make(chan struct{}, 1), posted: map[Replica]fetchChange{}, states: map[partitionKey]*fetchState{},
		delayed: map[*fetchState]struct{}{},
	}
}

// post tells the loop to start or stop fetching a partition. It recalls a fetch that is waiting at the leader.
func (f *fetcher) post(p Replica, change fetchChange) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.posted[p] = change
	f.recall(recallTimeout) // also for a removal, because the leader's machine may have failed, and its connection must not outlast the failover
	loop.Wake(f.wake)
}

// run fetches until ctx is done.
func (f *fetcher) run(ctx context.Context) {
	defer f.bootstraps.Wait()
	for ctx.Err() == nil {
		attempt, abort := context.WithCancel(ctx)
		f.mu.Lock()
		f.abort = abort
		f.mu.Unlock()
		f.fetchUntilDone(attempt)
	}
}

func (f *fetcher) fetchUntilDone(ctx context.Context) {
	defer f.disconnect()
	for ctx.Err() == nil {
		f.receive()
		if f.hasPartitions.Store(len(f.states) > 0); len(f.states) == 0 {
			f.idle(ctx)
			continue
		}
		f.resumeDue()
		f.jitter = rand.Float64()
		pause, err := f.fetchOnce(ctx)
		switch {
		case err == nil:
			f.failures = 0
		case errors.Is(err, errRecallFailed):
			f.disconnect()
			continue
		case ctx.Err() != nil:
			return
		default:
			f.disconnect()
			if f.failures++; f.failures&(f.failures-1) == 0 { // log at 1, 2, 4, 8, ... failures
				f.logger.Warn("cannot fetch from leader", "partitions", len(f.states), "failures", f.failures, "error", err)
			}
			pause = f.backoff(f.failures)
		}
		if pause != 0 {
			f.sleep(ctx, pause)
		}
	}
}

// receive applies the posted additions and removals.
func (f *fetcher) receive() {
	f.mu.Lock()
	posted := f.posted
	if len(posted) == 0 {
		f.mu.Unlock() // post keeps using the same map
		return
	}
	f.posted = map[Replica]fetchChange{}
	f.mu.Unlock()
	for p, change := range posted {
		key := partitionKey{p.TopicID(), p.Name().Partition}
		l := f.states[key]
		switch {
		case change == startFetching && l == nil:
			f.states[key] = &fetchState{key: key, partition: p, entry: fetch.Partition[Request]{Key: keyOf(p)}}
			f.touch(f.states[key])
		case change == startFetching:
			l.partition = p
			l.cancelBootstrap()
			f.resume(l)
			l.failures = 0
		case l != nil && l.partition == p:
			f.drop(l)
		}
	}
}

// drop stops fetching a partition.
func (f *fetcher) drop(l *fetchState) {
	l.cancelBootstrap()
	delete(f.states, l.key)
	delete(f.delayed, l)
	f.session.Forget(&l.entry)
}

// resume ends a partition's delay, so that the next fetch includes it.
func (f *fetcher) resume(l *fetchState) {
	l.delayedUntil = time.Time{}
	delete(f.delayed, l)
	f.touch(l)
}

// backOff counts a failure and excludes the partition from fetches for a backoff period.
func (f *fetcher) backOff(l *fetchState) {
	l.failures++
	f.delayFor(l, f.backoff(l.failures))
}

func (f *fetcher) delayFor(l *fetchState, d time.Duration) {
	l.delayedUntil = f.client.Clock.Now().Add(d)
	f.delayed[l] = struct{}{}
	f.session.Forget(&l.entry)
}

// resumeDue resumes the partitions whose delay has expired, and periodically marks all partitions for a position check.
func (f *fetcher) resumeDue() {
	now := f.client.Clock.Now()
	for l := range f.delayed {
		switch {
		case now.Before(l.delayedUntil):
		case l.bootstrap != nil:
			f.checkBootstrap(l)
		default:
			f.resume(l)
		}
	}
	if now.Before(f.sweepAt) {
		return
	}
	f.sweepAt = now.Add(sweepInterval)
	for _, l := range f.states {
		if l.delayedUntil.IsZero() {
			f.touch(l)
		}
	}
}

// nextDelay returns the time until the first delayed partition is due, capped at limit.
func (f *fetcher) nextDelay(limit time.Duration) time.Duration {
	now := f.client.Clock.Now()
	for l := range f.delayed {
		limit = min(limit, l.delayedUntil.Sub(now))
	}
	return max(0, limit)
}

// backoff returns the delay after the given number of consecutive failures.
func (f *fetcher) backoff(failures int) time.Duration {
	maximum := max(f.client.Fetch.Backoff, time.Millisecond)
	return backoff.Schedule{Initial: max(maximum/50, time.Millisecond), Max: maximum}.Jittered(failures, f.jitter)
}

// sleep waits until a change is posted or until d has elapsed.
func (f *fetcher) sleep(ctx context.Context, d time.Duration) (elapsed bool) {
	return loop.Await(ctx, f.client.Clock, f.wake, d)
}

// fetchOnce sends one fetch and processes the response. pause is how long the fetcher has nothing to do, or 0 to continue immediately.
func (f *fetcher) fetchOnce(ctx context.Context) (pause time.Duration, err error) {
	epoch := f.client.BrokerEpoch()
	if epoch == kafka.NoBrokerEpoch {
		// A fetch without a broker epoch could advance the high watermark on behalf of an ISR member whose earlier incarnation lost its records (KIP-903).
		return f.backoff(1), nil
	}
	if err := f.connect(ctx); err != nil {
		return 0, err
	}
	req, wait := f.request(epoch)
	if req == nil {
		return f.nextDelay(wait), nil
	}
	f.sentAt = f.client.Clock.Now()
	resp, err := f.send(ctx, req)
	if err != nil {
		return 0, err
	}
	if f.client.Faults != nil {
		f.client.Faults.RecordResponse(f.source)
	}
	response, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return 0, fmt.Errorf("unexpected %T in response to a Fetch request", resp)
	}
	f.parkFor = protocol.AllowedParking(response)
	switch code := errcode.Code(response.ErrorCode); {
	case f.session.Lost(code):
		f.resetSession()
		return 0, nil
	case code != errcode.None:
		return 0, fmt.Errorf("fetch rejected: %w", code.Err())
	}
	// Process the partitions before updating the session, because a leader that cannot create a session still returns data.
	if err := f.processResponse(ctx, response); err != nil {
		return 0, err
	}
	if !f.session.Advance(response.SessionID) || f.missedOffsets {
		f.resetSession()
	}
	return 0, nil
}
