// Package reader reads the remote segments of tiered partitions through a memory cache that all partitions of a broker share.
//
// [Reader.Read] first runs against the cache alone. If anything is missing, the same read runs again in the background, where it waits for downloads.
// Its result is retained in case the cache loses a part before the fetch returns. A read therefore makes progress however small the cache is.
//
// The cache knows which chunks are unread, but not who reads them. A download that would evict unread chunks is deferred while the same fetch gets remote
// records from other partitions. A fetch that would otherwise return nothing always starts a download, so no consumer waits for another.
//
// Everything in the bucket is untrusted, because Aiven's plugin stores no checksums. Every batch is verified before it is returned or skipped, and the
// offset and time indexes only suggest where to start.
package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
	replicacore "kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/clock"
	"kvorum/internal/histogram"
	"kvorum/internal/kafka"
	"kvorum/listener/quota"
	"kvorum/protocol/errcode"
)

const (
	// defaultThreads and defaultMaxPending are the defaults of remote.log.reader.threads and remote.log.reader.max.pending.tasks.
	defaultThreads    = 10
	defaultMaxPending = 100
	// maintenanceInterval is the time between checks of failed objects and between removals of unused state.
	maintenanceInterval = 30 * time.Second
)

var errStopped = errors.New("the broker is shutting down")

// Catalogs provides the remote segments of each partition.
type Catalogs interface {
	// View calls f with the catalog of a partition. If the catalog is not loaded yet, it returns false instead.
	View(p core.Partition, f func(*core.Catalog)) (loaded bool)
}

// Config configures a Reader.
type Config struct {
	Store    bucket.Store
	Prefix   string
	Keys     object.Keyring
	Catalogs Catalogs
	// CacheBytes limits the memory for cached objects and running downloads. A single chunk may exceed it.
	CacheBytes int64
	// ReadAheadBytes is how far downloads run ahead of a sequential consumer. Zero disables read-ahead.
	ReadAheadBytes int64
	// MaxPending limits the reads that wait for downloads. Further reads wait for their turn. Zero selects Apache Kafka's default.
	MaxPending int
	// QuotaWindow is the period over which the fetch quota is measured. The zero value selects Apache Kafka's default.
	QuotaWindow quota.Window
	// Defective records a repeatedly missing or corrupt object as a loss. It returns false if the records may not be lost. It may be nil.
	Defective func(context.Context, core.Partition, core.Segment) bool
	// Clock and Logger may be nil.
	Clock  clock.Clock
	Logger *slog.Logger
}

// Request describes a read from one partition.
type Request struct {
	Offset kafka.Offset
	// MaxBytes limits the size of the result. If MinOne is true, the first batch is returned even if it is larger.
	MaxBytes int
	MinOne   bool
	// Committed selects read_committed: the read stops at the last stable offset, and reports aborted transactions.
	Committed bool
	// Peek means that the caller discards the result and repeats the request. The records are not counted toward the quota or the metrics, and the
	// result of a background read remains available.
	Peek bool
	// Download, if not nil, receives the state of the read, and the caller starts any download with [replicacore.StartDownloads]. Otherwise a download
	// starts immediately.
	Download *replicacore.Download
	// Wake is called once if the result is Pending and the download is not deferred, when the read may make progress. It must not block, and may be nil.
	Wake func()
}

// Result is the outcome of a read.
type Result struct {
	// Pending means that the caller must repeat the request after Wake is called.
	Pending bool
	// Records holds whole batches, and must not be modified.
	Records []byte
	// End is the offset at which the next read continues. If Records is empty and End is above the requested offset, the remote tier ends with an
	// offset gap, and the caller reads the local log from End.
	End kafka.Offset
	// Aborted lists the aborted transactions that have records in Records and whose markers are below the local start offset.
	Aborted []storage.AbortedTransaction
	// CheckLocal means that a transaction may end in the local log. The caller adds the local log's aborted transactions for the range from the requested
	// offset to End, and repeats the read if the local start offset has changed by then.
	CheckLocal bool
}

// Reader reads remote segments. It is safe for concurrent use.
//
// Every error has the code REPLICA_NOT_AVAILABLE. The Java consumer, librdkafka and franz-go all retry that code without reporting it to the application
// or resetting the offset.
type Reader struct {
	config Config
	cache  *cache
	// starts passes new background reads to Run. It has space for all of them.
	starts chan *pendingRead
	// searches limits the number of concurrent timestamp searches and bootstraps.
	searches chan struct{}
	// retryTimer fires when the waiters in retries are due.
	retryTimer clock.Timer
	fetchTimes histogram.Times

	mu      sync.Mutex
	stopped bool
	pending map[readKey]*pendingRead
	retries []func()
	retryAt time.Time
	// tickets orders the reads whose downloads have not started, and deferrals counts how often a download was deferred.
	tickets    map[readKey]ticket
	lastTicket uint64
	deferrals  int64
	// uncataloged holds the time since which reads of a partition have waited for the catalog.
	uncataloged map[core.Partition]time.Time
	meter       quota.Meter
	counts      map[string]*topicCounts
	// throttled is the total time for which the quota has delayed reads, up to throttledUntil.
	throttled      time.Duration
	throttledUntil time.Time
}

// New returns a Reader. It downloads nothing until Run is called.
func New(c Config) *Reader {
	c.MaxPending, c.QuotaWindow = cmp.Or(c.MaxPending, defaultMaxPending), cmp.Or(c.QuotaWindow, quota.DefaultWindow)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Clock == nil {
		c.Clock = clock.System
	}
	r := &Reader{
		config: c, cache: newCache(c), starts: make(chan *pendingRead, c.MaxPending), searches: make(chan struct{}, c.MaxPending),
		retryTimer: c.Clock.NewTimer(time.Hour), pending: map[readKey]*pendingRead{}, uncataloged: map[core.Partition]time.Time{},
		meter: quota.SimpleMeter(c.QuotaWindow), counts: map[string]*topicCounts{}, tickets: map[readKey]ticket{},
	}
	r.retryTimer.Stop()
	return r
}

// Run performs downloads and background reads until ctx is done. It returns when all of them have ended.
func (r *Reader) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { r.cache.run(ctx) })
	running.Go(func() { r.maintain(ctx) })
	for {
		select {
		case read := <-r.starts:
			running.Go(func() { r.runPending(ctx, read) })
		case <-r.retryTimer.C():
			r.wakeRetries()
		case <-ctx.Done():
			r.mu.Lock()
			r.stopped = true
			r.mu.Unlock()
			r.retryTimer.Stop()
			r.wakeRetries()
			for len(r.starts) > 0 {
				r.runPending(ctx, <-r.starts)
			}
			return
		}
	}
}

// maintain periodically removes unused state and checks whether failed objects have been repaired.
func (r *Reader) maintain(ctx context.Context) {
	for loop.Sleep(ctx, r.config.Clock, aging.Scale(maintenanceInterval)) {
		r.cache.removeUnused()
		r.removeUnused()
		r.recheck(ctx)
	}
}

// Tune sets the number of concurrent downloads and the fetch quota. A quota of zero means no limit.
func (r *Reader) Tune(threads int, bytesPerSecond int64) {
	r.cache.setThreads(max(threads, 1))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.meter.Bound = float64(bytesPerSecond)
}

// Read returns batches from one remote segment, starting with the batch that contains the offset or follows it. It stops at the local start offset. It
// never waits for the bucket. The slices of l must not be modified afterwards.
func (r *Reader) Read(p core.Partition, l core.Log, q Request) (Result, error) {
	if q.Offset >= readLimit(l, q) || q.MaxBytes <= 0 && !q.MinOne {
		return Result{End: q.Offset}, nil
	}
	r.cache.advance(p, q.Offset)
	t := task{Reader: r, partition: p, log: l}
	background, result, err := r.resume(p, l, q)
	if errors.Is(err, errNotCached) {
		start := r.config.Clock.Now()
		result, err = t.read(q)
		if background != nil {
			result, err = r.settle(background, q, result, err)
		} else if err == nil && !q.Peek {
			r.fetchTimes.Observe(r.config.Clock.Now().Sub(start))
		}
	}
	if err == nil && len(result.Records) > 0 {
		if q.Download != nil {
			q.Download.Active = true
		}
		if !q.Peek && result.End >= readLimit(l, q) { // The next request does not reach remote storage.
			r.cache.advance(p, result.End)
		}
	}
	if result.Pending {
		return result, nil
	}
	return r.conclude(p, l, q, result, t.miss, err)
}

// CopiedEnd returns the offset after the last record in remote storage, or NoOffset if the log has no remote records. It stops at a hole in the catalog
// above the local start offset.
func (r *Reader) CopiedEnd(p core.Partition, l core.Log) (end kafka.Offset, loaded bool) {
	loaded = r.config.Catalogs.View(p, func(c *core.Catalog) { end = c.CopiedEnd(l) })
	if !loaded || end <= l.Start {
		return kafka.NoOffset, loaded
	}
	return end, true
}

// unavailable returns the error for a client. Only the first part is sent, so the names of buckets and objects remain on the broker.
func unavailable(p core.Partition, cause error) error {
	return fmt.Errorf("%w: %w", errcode.New(errcode.ReplicaNotAvailable, "cannot read %s from remote storage", p.TopicPartition), cause)
}
