package mirroring

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/internal/loop"
	"kvorum/broker/mirroring/core"
	"kvorum/broker/mirroring/source"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/fetch"
	"kvorum/security/link"
)

const (
	// maxResponseBytes limits one fetch. The link is idle for a round trip between two responses, so a fetch asks for as much as Apache Kafka's default
	// fetch.max.bytes allows.
	maxResponseBytes = 55 << 20
	// reducedResponseBytes applies after a response was too large. Apache Kafka returns up to twice the limit if a fetch reads both local and remote storage.
	reducedResponseBytes = maxResponseBytes / 2
	// maxWait is how long the source may hold a fetch. A new partition waits for that fetch to end.
	maxWait = 500 * time.Millisecond
	// heldWait is the interval at which a fetcher checks whether the followers of a partition have caught up.
	heldWait = 5 * time.Millisecond
	// sweepInterval is how often a fetcher visits the partitions that have had no response.
	sweepInterval = time.Second
	// maxUnpacedResponses is the number of consecutive empty responses after which a fetcher no longer relies on the source to wait for records.
	maxUnpacedResponses = 3
	// maxThrottle limits the delay that a source can demand with one response.
	maxThrottle = time.Minute
)

// retryBackoff starts short, so that a leader change is followed quickly, and grows, so that a source that is down gets few connection attempts.
var retryBackoff = backoff.Schedule{Initial: 50 * time.Millisecond, Max: 2 * time.Second}

// fetcher fetches partitions of one mirror from one source broker, over one connection. Its loop owns all fields except routes.
type fetcher struct {
	router *router
	leader kafka.Endpoint
	routes loop.Mailbox[[]*route]
	stop   context.CancelFunc

	conn    *link.Conn // nil if there is no connection
	session fetch.Session[position]
	states  map[kafka.TopicPartition]*fetchState
	// unapplied lists the partitions of the latest response until it is applied. If it outlasts an exchange, the next exchange applies it before it waits
	// for anything.
	unapplied []*fetchState
	// spare is the response buffer that the connection does not use.
	spare []byte
	// behind is true while the fetcher has a share of the budget. behindAt is when it last had a large response.
	behind   bool
	behindAt time.Time
	// requests counts the Fetch requests, and the resets of an empty session. Both remove the forgotten partitions from the source's session.
	requests int
	// failures counts the consecutive failures of the connection.
	failures int
	// jitter is drawn once per exchange, so that the partitions that fail in one response are retried in one request.
	jitter float64
	// names maps the source's topic IDs to names. byName is true if some topic has no ID.
	names  map[kafka.TopicID]string
	byName bool
	// queue lists the partitions whose position may differ from the one in the session.
	queue []*fetchState
	// alone is the suspect that the current request is for, if any. It is cleared of suspicion if the request is from its log end offset and succeeds.
	alone      *fetchState
	aloneAtEnd bool
	// reduced is true if reducedResponseBytes applies.
	reduced bool
	// retention has an entry for each topic that was fetched at describedAt.
	retention   map[string]core.SourceRetention
	describedAt time.Time
	// requestedMs is when the latest fetch was sent. It is 0 if a quota has made the source leave partitions out of its response.
	requestedMs int64
	// emptyResponses counts the consecutive responses without records.
	emptyResponses int
	// limitedAt is when a quota, the bandwidth limit or a full response last kept partitions waiting.
	limitedAt time.Time
	// respondedAt is when the source last responded to a fetch without a delay by its quota, and throttledAt when it last demanded one.
	respondedAt, throttledAt, throttledUntil, sweptAt time.Time
}

func startFetcher(ctx context.Context, r *router, leader kafka.Endpoint) *fetcher {
	f := &fetcher{router: r, leader: leader, routes: loop.NewMailbox[[]*route]()}
	ctx, f.stop = context.WithCancel(ctx)
	r.running.Go(func() { f.run(ctx) })
	return f
}

func (f *fetcher) run(ctx context.Context) {
	f.router.budget.fetchers.Add(1)
	defer f.router.budget.fetchers.Add(-1)
	defer f.setBehind(false)
	defer f.disconnect()
	for ctx.Err() == nil {
		select {
		case routes := <-f.routes:
			f.assign(routes)
		default:
		}
		start := time.Now()
		f.jitter = rand.Float64()
		idle, err := f.exchange(ctx)
		if err != nil && ctx.Err() == nil {
			idle = f.recover(err, min(time.Since(start), source.RequestTimeout))
		}
		if idle > 0 {
			f.sleep(ctx, idle)
		}
	}
}

// sleep waits for a duration or for different routes. Each failure makes the router send the same routes again, which must not end the backoff.
func (f *fetcher) sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		select {
		case routes := <-f.routes:
			if !f.assign(routes) {
				continue
			}
		case <-timer.C:
		case <-ctx.Done():
		}
		return
	}
}

// assign replaces the routes, and reports whether they have changed. Any change starts a new session, in which the source responds for every partition.
func (f *fetcher) assign(routes []*route) bool {
	states, changed := make(map[kafka.TopicPartition]*fetchState, len(routes)), len(routes) != len(f.states)
	f.names, f.byName = map[kafka.TopicID]string{}, false
	for _, r := range routes {
		if _, described := f.retention[r.partition.name.Topic]; !described {
			f.describedAt = time.Time{}
		}
		s := f.states[r.partition.name]
		if s == nil || s.route != r {
			s, changed = newFetchState(r), true
		}
		states[r.partition.name], f.names[r.topicID], f.byName = s, r.partition.name.Topic, f.byName || r.topicID.IsZero()
	}
	if f.states = states; changed {
		f.resetSession()
	}
	return changed
}

// resetSession makes the next request a full one, which replaces the session. The order of the partitions varies, so that a source without sessions
// does not always fill its response with the same ones.
func (f *fetcher) resetSession() {
	f.session.Reset()
	f.queue = f.queue[:0]
	for _, s := range f.states {
		s.queued = false
		f.enqueue(s)
	}
}

func (f *fetcher) enqueue(s *fetchState) {
	if !s.queued {
		s.queued, f.queue = true, append(f.queue, s)
	}
}

// postpone delays a partition after an error, and discards its unapplied response and the response to any prefetch. The source considers those delivered,
// and would omit the partition until it changes, so the partition must leave the session for at least one request.
func (f *fetcher) postpone(s *fetchState) {
	f.session.Forget(&s.cached)
	s.received, s.rejoinAt = nil, f.requests+1
	s.failures++
	s.notBefore = time.Now().Add(retryBackoff.Jittered(s.failures, f.jitter))
	f.enqueue(s)
}

// exchange sends the next requests and handles their responses. If there is nothing to send, it returns how long to wait.
func (f *fetcher) exchange(ctx context.Context) (idle time.Duration, err error) {
	now := time.Now()
	if now.Sub(f.sweptAt) >= sweepInterval {
		f.sweep(now)
	}
	wanted, mayPrefetch := f.fitBudget(now)
	if f.reduced {
		wanted = min(wanted, reducedResponseBytes)
	}
	limited, maxBytes := f.router.bandwidth.allow(int32(wanted), now)
	delay := max(limited, f.throttledUntil.Sub(now))
	if delay > 0 {
		f.limitedAt = now
	}
	if len(f.unapplied) > 0 {
		if mayPrefetch && delay <= 0 && f.planPrefetch(now) {
			return f.prefetch(ctx, now, maxBytes)
		}
		f.applyResponse()
		return 0, nil
	}
	if delay > 0 {
		return min(delay, sweepInterval), nil
	}
	locate, wait := f.plan(now)
	if f.session.Len() == 0 {
		f.session.Reset() // The source still has the partitions that were removed.
		f.requests++
		if len(locate) == 0 {
			return wait, nil
		}
	}
	if f.conn == nil {
		if f.conn, err = f.router.cluster.Dial(ctx, f.leader); err != nil {
			return 0, err
		}
	}
	if err := f.describeRetention(ctx, now); err != nil {
		return 0, err
	}
	f.requestedMs = now.UnixMilli()
	pace := min(wait, retryBackoff.Initial)
	if len(locate) > 0 {
		if err := f.locate(ctx, locate); err != nil || f.session.Len() == 0 {
			return 0, err
		}
		wait = 0
	}
	resp, err := f.send(ctx, f.fetchRequest(wait, maxBytes))
	if idle, err = f.handleResult(resp, err, maxBytes); idle > 0 || err != nil || f.emptyResponses <= maxUnpacedResponses {
		return idle, err
	}
	return pace - time.Since(now), nil
}

// handleResult handles the response to a Fetch request or its error, and returns how long to wait.
func (f *fetcher) handleResult(resp kmsg.Response, err error, maxBytes int32) (time.Duration, error) {
	if _, tooLarge := errors.AsType[*protocol.FrameSizeError](err); tooLarge {
		return f.handleOversized(err), nil
	} else if err != nil {
		return 0, err
	}
	return 0, f.handleFetch(resp.(*kmsg.FetchResponse), int(maxBytes))
}

// sweep confirms the partitions that the source has left out of its responses because they have not changed, and plans them again in case their logs have.
// A partition that is behind and has not advanced since the last sweep becomes a suspect, because compaction may have removed its remaining batches.
func (f *fetcher) sweep(now time.Time) {
	unlimited := f.respondedAt.After(f.sweptAt) && f.limitedAt.Before(f.sweptAt)
	f.sweptAt = now
	for _, s := range f.states {
		s.partition.progress.delayed(f.throttledAt, f.limitedAt)
		if f.session.Contains(&s.cached) && s.received == nil {
			offset := s.cached.Position().Offset
			s.partition.progress.unchanged(offset, f.respondedAt)
			s.partition.unchanged(s.route, offset, f.requestedMs)
		}
		if unlimited && s.partition.sourceCompacts && s.planned.Kind == core.Fetch && s.planned == s.swept {
			c := s.partition.progress.load()
			s.suspect = s.suspect || s.planned.Offset < c.sourceEnd && !c.awaitsRecord
		}
		s.swept = s.planned
		f.enqueue(s)
	}
}

// plan updates the session with the positions of the queued partitions. It returns the partitions that need the source's offsets, and the time until a
// queued partition is due.
func (f *fetcher) plan(now time.Time) (locate []*fetchState, wait time.Duration) {
	queue := f.queue
	f.queue, f.alone, wait = nil, nil, maxWait
	for _, s := range queue {
		var next plan
		if s.queued = false; now.After(s.notBefore) && f.requests >= s.rejoinAt {
			var ok bool
			if next, ok = s.partition.next(s.route, s.received); !ok {
				f.postpone(s)
			}
		}
		switch {
		case !now.After(s.notBefore):
			f.enqueue(s)
			wait = min(wait, max(s.notBefore.Sub(now), time.Millisecond))
		case next.held || next.unsettled || f.requests < s.rejoinAt:
			f.enqueue(s)
			wait = min(wait, heldWait)
		}
		if s.planned = next.Request; next.Kind == core.ListOffsets || next.Kind == core.FindNewer {
			locate = append(locate, s)
		}
		if next.Kind != core.Fetch || next.held || s.suspect && s.received != nil { // A suspect is judged by its own offset, not by a prediction.
			f.session.Forget(&s.cached)
			continue
		}
		if s.suspect && f.alone == nil {
			f.alone, f.aloneAtEnd = s, next.following
		}
		f.session.Set(&s.cached, position{next.Request, s.epoch})
	}
	if f.alone != nil {
		f.resetSession()
		f.session.Set(&f.alone.cached, f.alone.cached.Position())
		wait = 0
	}
	return locate, wait
}

func (f *fetcher) send(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := clock.WithIdleTimeout(ctx, source.RequestTimeout)
	defer cancel()
	resp, err := f.conn.Do(ctx, req)
	if err != nil {
		return nil, f.router.cluster.Redact(err)
	}
	return resp, nil
}

// recover handles an error that affects the whole connection, and returns how long to wait. waited is how long the error took to appear, which counts as
// part of the failure.
func (f *fetcher) recover(cause error, waited time.Duration) time.Duration {
	since := time.Now().Add(-waited)
	for _, s := range f.states {
		s.partition.fail(s.route, cause)
		s.partition.progress.backdate(since)
	}
	f.router.refresh()
	return f.reconnect()
}

// handleOversized handles a Fetch response that is too large to read, and returns how long to wait. If a lower limit does not help, some partition has an
// oversized batch. The size does not tell which, so each partition is fetched alone until that one is found.
func (f *fetcher) handleOversized(cause error) time.Duration {
	if f.alone != nil {
		f.alone.suspect = false
		f.alone.partition.apply(f.alone.route, func(c *core.Partition, _ core.Log) { c.RejectBatch(cause) })
	}
	for _, s := range f.states {
		s.suspect = s.suspect || f.reduced && f.alone == nil && f.session.Contains(&s.cached)
		s.partition.apply(s.route, func(c *core.Partition, _ core.Log) { c.Interrupt() })
	}
	f.reduced = true
	return f.reconnect()
}

// reconnect makes the next request use a new connection and a new session, and returns how long to wait before it.
func (f *fetcher) reconnect() time.Duration {
	f.disconnect()
	f.resetSession()
	f.failures++
	return retryBackoff.Jittered(f.failures, f.jitter)
}

func (f *fetcher) disconnect() {
	if f.conn != nil {
		f.conn.Close()
		f.conn, f.spare = nil, nil
	}
}
