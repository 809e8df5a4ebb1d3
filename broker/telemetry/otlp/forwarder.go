// Package otlp forwards the metrics that clients push to an OTLP/HTTP receiver. Package telemetry queues each accepted push, and one goroutine adds
// the client's identity and sends the pushes in batches. A slow or unavailable receiver never delays a client: pushes are dropped instead.
package otlp

import (
	"container/list"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/config"
	"kvorum/internal/backoff"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

const (
	// maxQueueBytes limits the queued pushes, which are still compressed. It holds about 8,000 pushes of Java clients.
	maxQueueBytes = 32 << 20
	// maxCompressionRatio sets the minimum that a push counts toward the queue, as a fraction of its decompressed size. The time to forward a push
	// depends on that size, so without a minimum, one owner could queue gigabytes ahead of the others. Pushes of Java consumers have a ratio of 18.
	maxCompressionRatio = 32
	// pushOverhead estimates the memory of a queued push without its payload and client ID.
	pushOverhead = 512
	// batchBytes is the uncompressed size at which a batch is complete. gRPC-based backends accept 4 MiB by default.
	batchBytes = 1 << 20
	// linger is how long the forwarder waits for more pushes after the first one.
	linger = time.Second
	// A batch is sent at most maxAttempts times. With retryBackoff, that covers an outage of two minutes.
	maxAttempts = 9
	// flushTimeout limits how long a broker that is shutting down tries to send the queued pushes.
	flushTimeout = 2 * time.Second
	// problemTime is how long a failure is reported unless a later request succeeds. It exceeds the longest push interval.
	problemTime = 10 * time.Minute
)

var retryBackoff = backoff.Schedule{Initial: time.Second, Max: 30 * time.Second}

// Config holds the configuration and dependencies of a Forwarder.
type Config struct {
	config.OTLP
	// MaxBytes is the limit with which the pushes were decoded when they were accepted.
	MaxBytes  int
	Broker    kafka.BrokerID
	ClusterID string
	Logger    *slog.Logger
}

// Stats describes the work of a Forwarder.
type Stats struct {
	// Forwarded, QueueFull and Failed count pushes: those that the receiver accepted, and those that were dropped before and after sending.
	Forwarded, QueueFull, Failed int64
	// FailedRequests counts attempts, including those that were retried.
	FailedRequests int64
	// RejectedPoints counts the data points that the receiver rejected in otherwise successful requests.
	RejectedPoints int64
	QueueBytes     int
}

// Push is a push that has been decoded successfully.
type Push struct {
	core.Push
	// Verbatim reports whether the encoded metrics can be copied to the receiver. payload.DecodeTotals determines it.
	Verbatim bool
	// DecompressedBytes is the size of the payload after decompression.
	DecompressedBytes int
}

// Forwarder sends pushes to one receiver. It is safe for concurrent use.
type Forwarder struct {
	cfg    Config
	client *http.Client
	queued chan struct{} // signals that the queue is not empty

	mu       sync.Mutex
	queue    list.List // of *Push, oldest first
	shares   fair.Ledger[*list.Element]
	stats    Stats
	failure  error // the error of the latest request; nil if it succeeded
	failedAt time.Time
}

// New returns a Forwarder, which sends nothing before Run. It fails if the CA file cannot be loaded.
func New(cfg Config) (*Forwarder, error) {
	client, err := newClient(cfg.CAFile)
	if err != nil {
		return nil, err
	}
	return &Forwarder{cfg: cfg, client: client, queued: make(chan struct{}, 1)}, nil
}

// queueBytes returns how much a push counts toward maxQueueBytes.
func queueBytes(p *Push) int {
	return pushOverhead + len(p.Client.ClientID) + max(cap(p.Payload.Data), p.DecompressedBytes/maxCompressionRatio)
}

// Enqueue queues a push. If the queue is full, it drops the latest pushes of the owner that has queued the most. It does not block.
// The push must not be modified afterwards.
func (f *Forwarder) Enqueue(p *Push) {
	owner, size := core.Owner(p.Key, &p.Client), queueBytes(p)
	f.mu.Lock()
	defer f.mu.Unlock()
	drop := func(e *list.Element) {
		f.queue.Remove(e)
		f.stats.QueueFull++
	}
	if e := f.queue.PushBack(p); !f.shares.Admit(e, owner, size, maxQueueBytes, drop) {
		drop(e)
		return
	}
	select {
	case f.queued <- struct{}{}:
	default:
	}
}

// dequeue returns the oldest push, or nil if the queue is empty.
func (f *Forwarder) dequeue() *Push {
	f.mu.Lock()
	defer f.mu.Unlock()
	e := f.queue.Front()
	if e == nil {
		return nil
	}
	f.shares.Release(e)
	return f.queue.Remove(e).(*Push)
}

// Run sends the queued pushes until ctx is canceled, and then briefly tries to send the remaining ones.
func (f *Forwarder) Run(ctx context.Context) {
	defer f.client.CloseIdleConnections()
	// Requests outlive ctx, because a request that is canceled and sent again could count its deltas twice.
	sending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var deadline sync.WaitGroup
	defer deadline.Wait()
	defer cancel()
	deadline.Go(func() {
		<-ctx.Done()
		clock.Sleep(sending, flushTimeout)
		cancel()
	})
	var buffer payload.Buffer
	var body []byte
	for running := true; running; {
		select {
		case <-f.queued:
			running = clock.Sleep(ctx, linger)
		case <-ctx.Done():
			running = false
		}
		for sending.Err() == nil {
			var pushes int64
			if body, pushes = f.nextBatch(body[:0], &buffer); pushes == 0 {
				break
			}
			f.deliver(sending, ctx.Done(), body, pushes)
		}
	}
}

// nextBatch removes pushes from the queue and appends them to an empty body as one ExportMetricsServiceRequest. That message has the same encoding
// as MetricsData, and concatenating two such messages merges them, so only one push is decompressed at a time.
func (f *Forwarder) nextBatch(body []byte, buffer *payload.Buffer) (_ []byte, pushes int64) {
	for len(body) < batchBytes {
		p := f.dequeue()
		if p == nil {
			break
		}
		longer, err := f.appendPush(body, p, buffer)
		if err != nil {
			f.drop(1, err)
			continue
		}
		body, pushes = longer, pushes+1
	}
	return body, pushes
}

// deliver sends a batch, and retries after temporary failures until stop is closed.
func (f *Forwarder) deliver(ctx context.Context, stop <-chan struct{}, body []byte, pushes int64) {
	request := compress(body)
	for attempt := 1; ; attempt++ {
		r := f.post(ctx, request)
		f.record(r, pushes)
		if r.err == nil {
			return
		}
		if r.retriable && attempt < maxAttempts {
			select {
			case <-time.After(min(max(retryBackoff.Delay(attempt), r.retryAfter), retryBackoff.Max)):
				continue
			case <-stop:
			}
		}
		f.drop(pushes, r.err)
		return
	}
}

// record updates the statistics after a request, and logs when requests start or stop failing.
func (f *Forwarder) record(r result, pushes int64) {
	f.mu.Lock()
	wasFailing := f.failure != nil
	if f.failure = r.err; r.err != nil {
		f.stats.FailedRequests, f.failedAt = f.stats.FailedRequests+1, time.Now()
	} else {
		f.stats.Forwarded, f.stats.RejectedPoints = f.stats.Forwarded+pushes, f.stats.RejectedPoints+r.rejectedPoints
	}
	f.mu.Unlock()
	switch {
	case r.err != nil && !wasFailing:
		f.cfg.Logger.Warn("cannot forward client metrics", "url", f.cfg.URL, "error", r.err)
	case r.err == nil && wasFailing:
		f.cfg.Logger.Info("forwarding client metrics again", "url", f.cfg.URL)
	}
	if r.rejectedPoints > 0 {
		f.cfg.Logger.Warn("OTLP receiver rejected data points", "url", f.cfg.URL, "points", r.rejectedPoints, "reason", r.rejection)
	}
}

func (f *Forwarder) drop(pushes int64, err error) {
	f.mu.Lock()
	f.stats.Failed += pushes
	f.mu.Unlock()
	f.cfg.Logger.Warn("dropped client metrics that could not be forwarded", "url", f.cfg.URL, "pushes", pushes, "error", err)
}

// Stats returns the current statistics.
func (f *Forwarder) Stats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	stats := f.stats
	stats.QueueBytes = f.shares.Used()
	return stats
}

// Problems reports whether the latest request failed.
func (f *Forwarder) Problems() []problem.Problem {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failure == nil || time.Since(f.failedAt) > problemTime {
		return nil
	}
	return []problem.Problem{{
		Kind:    problem.TelemetryForwardingFailed,
		Summary: fmt.Sprintf("client metrics cannot be forwarded to %s: %v", f.cfg.URL, f.failure),
		Impact:  "the OTLP receiver misses client metrics; clients are not affected",
		Remedy:  "check the receiver and the kvorum.telemetry.otlp.* configs",
	}}
}
