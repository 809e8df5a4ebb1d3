package rebuild

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/background"
	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
)

// Partition is a replica that this broker hosts, as package replica presents it.
type Partition interface {
	follower.Partition
	// Log returns nil if the log is not open.
	Log() *storage.Log
	// Role returns the lock that is held shared during an append or a read, and exclusively during a truncation or a role change.
	Role() *sync.RWMutex
	State() State
	// SwitchLog makes the partition continue with another log. repaired is false after a move. The caller must hold Role exclusively.
	SwitchLog(l *storage.Log, repaired bool)
	// Reopen makes a partition without a log take its role with l. The caller must not hold Role.
	Reopen(l *storage.Log)

	// AssignDirectory reports the replica's log directory to the controllers. It does not block.
	AssignDirectory(kafka.DirectoryID)
	// ReadJournal loads the ISR journal of a log directory, and CopyJournal durably copies the partition's entry to that journal.
	ReadJournal(dir string)
	CopyJournal(dir string) error

	// TierOf returns nil unless a copy may start after a remote segment.
	TierOf(*storage.Log) follower.Tier
}

// State is a snapshot of a partition. Epoch and Leads remain valid for as long as the caller holds Partition.Role.
type State struct {
	Epoch kafka.LeaderEpoch
	Leads bool
	// Fault is the reason for which the partition is unusable, or nil. Unopenable is true if the partition is hosted but its log could not be opened.
	Fault      error
	Unopenable bool
	// Starting is true until the broker has tried to open the log and a live quorum has confirmed the image.
	Starting bool
	// These are the results of the methods of core.Follower. They are false unless the partition is a follower.
	Stale, Matched, LeaderReportsLosses bool
}

// Config configures a Rebuilder.
type Config struct {
	// Dirs are the log directories, on the file system FS.
	Dirs   *logdirs.Dirs
	FS     vfs.FS
	Client *follower.Client
	// Scheduler paces the moves. It may be nil.
	Scheduler *background.Scheduler
	// NowMs returns a monotonic time.
	NowMs func() int64
}

// Rebuilder holds what the copies of one broker share. It is safe for concurrent use.
type Rebuilder struct {
	scheduler *background.Scheduler
	dirs      *logdirs.Dirs
	client    *follower.Client
	nowMs     func() int64
	guard     *TruncationGuard
	rate      atomic.Int64  // bytes per second
	wake      chan struct{} // capacity 1; signals a new move or a new image

	mu    sync.Mutex
	moves map[*Replica]*Move
}

// New returns a Rebuilder that copies nothing until SetRate is called. It loads the list of set-aside records.
func New(c Config) *Rebuilder {
	return &Rebuilder{
		scheduler: c.Scheduler, dirs: c.Dirs, client: c.Client, nowMs: c.NowMs, guard: newTruncationGuard(c),
		wake: make(chan struct{}, 1), moves: map[*Replica]*Move{},
	}
}

// Guard returns the set-aside records of this broker.
func (b *Rebuilder) Guard() *TruncationGuard { return b.guard }

// RateConfig is the config that limits the throughput of the copies, in bytes per second.
const RateConfig = "replica.alter.log.dirs.io.max.bytes.per.second"

// SetRate applies the value of RateConfig. It must be called after each new image, for which a move may be waiting.
func (b *Rebuilder) SetRate(bytesPerSecond int64) {
	b.rate.Store(bytesPerSecond)
	loop.Wake(b.wake)
}

// Pace is called after a repair has copied n bytes. It enforces RateConfig.
func (b *Rebuilder) Pace(ctx context.Context, n int) {
	b.pace(ctx, n, nil)
}

// pace enforces RateConfig by sleeping after n bytes have been copied. At a rate of 0, it blocks until the rate is raised or ctx is done.
// A rate change takes effect during the sleep, and immediately if the caller passes wake.
func (b *Rebuilder) pace(ctx context.Context, n int, wake <-chan struct{}) {
	from := b.nowMs()
	for ctx.Err() == nil {
		rate := b.rate.Load()
		var rest int64 // remaining delay in milliseconds for n bytes at this rate
		if rate > 0 {
			rest = int64(float64(n)/float64(rate)*1000) - (b.nowMs() - from)
		}
		if rest <= 0 && rate > 0 {
			return
		}
		loop.Await(ctx, b.client.Clock, wake, min(max(time.Duration(rest)*time.Millisecond, idleInterval), maxPaceSleep))
	}
}

const (
	// chunkBytes is the number of bytes copied from a local log at a time. It equals a follower's fetch size for one partition (replica.fetch.max.bytes),
	// and bounds how long appends wait.
	chunkBytes = 1 << 20
	// idleInterval is how long a loop sleeps when it has nothing to copy.
	idleInterval = 50 * time.Millisecond
	// maxPaceSleep bounds how long a changed rate takes to apply.
	maxPaceSleep = time.Second
)

// Replica is the state that the copies of one partition need from one attempt to the next. It is safe for concurrent use, but at most one repair may
// run at a time.
type Replica struct {
	*Rebuilder
	p Partition
	// truncations counts the truncations of the log. A log otherwise only grows at its end, so a comparison with the log holds while the count is the same.
	truncations atomic.Int64
	// pending is nil unless corruption has prevented the last change of the follower's log.
	pending atomic.Pointer[pendingTruncation]
	// prefixAside is what an unfinished repair has set aside, or nil.
	prefixAside atomic.Pointer[preservedPrefix]
}

// Attach returns the Replica of a partition. It must be called once for each partition.
func (b *Rebuilder) Attach(p Partition) *Replica { return &Replica{Rebuilder: b, p: p} }

// Truncated records that the log was truncated or restarted. The caller must hold Partition.Role exclusively.
func (r *Replica) Truncated() { r.truncations.Add(1) }

// assigned returns the partition's state in the latest image, or nil.
func (r *Replica) assigned() *image.Partition {
	return r.client.Image().Partition(r.p.TopicID(), r.p.Name().Partition)
}

// readChunk reads complete batches starting at from, whether or not they are committed.
func readChunk(l *storage.Log, from kafka.Offset, nowMs int64) (records []byte, arrivalMs int64, err error) {
	s, err := l.Read(from, chunkBytes, l.LogEnd(), true)
	if err != nil {
		return nil, 0, err
	}
	defer s.Release()
	records, err = s.AppendTo(nil)
	return records, min(nowMs, cmp.Or(s.ArrivalMs(), nowMs)), err
}
