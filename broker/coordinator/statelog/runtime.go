package statelog

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Options configures a Runtime. A field may be zero only if its comment allows that.
type Options struct {
	// Topic is the internal topic that stores the state.
	Topic string
	// New returns the State of an empty log.
	New func() core.State
	// NoopRecord is core.Options.NoopRecord.
	NoopRecord core.Record
	// World returns core.Env.World for each turn. It may be nil.
	World func() any
	// Do receives the tasks of the state machines. It is called on the partition's loop, so it must hand the task to another goroutine and return. ctx
	// is canceled when this broker stops coordinating the partition in the epoch, or has to reload it; Resign does not wait for tasks. Do may be nil if
	// the state machine has no tasks.
	Do func(ctx context.Context, p kafka.PartitionID, epoch kafka.LeaderEpoch, task any)
	// Notify receives notifications after they are counted and logged. The partitions' loops call it concurrently. It may be nil.
	Notify func(core.Note)
	// CommitTimeout is how long a response waits for the high watermark. Zero means 5 s.
	CommitTimeout time.Duration
	// Compression is applied to appended batches. The zero value means no compression.
	Compression batch.Compression
	Clock       clock.Clock  // nil means clock.System
	Logger      *slog.Logger // nil disables logging
}

// maxConcurrentLoads limits the partitions that load at the same time, each with a 1 MiB buffer (group.coordinator.background.threads).
const maxConcurrentLoads = 4

// Runtime is the coordinator for the partitions of a topic that this broker leads. It is safe for concurrent use.
type Runtime struct {
	Options
	steady  clock.Steady
	loads   chan struct{}
	metrics Metrics

	partitions atomic.Int32
	confirmed  atomic.Pointer[confirmation] // nil unless confirmations are required

	mu     sync.RWMutex
	shards map[kafka.PartitionID]*shard
	closed bool
}

// New returns a runtime that owns no partitions.
func New(o Options) *Runtime {
	if o.CommitTimeout == 0 {
		o.CommitTimeout = 5 * time.Second
	}
	if o.Clock == nil {
		o.Clock = clock.System
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Runtime{
		Options: o, steady: clock.SteadyFrom(o.Clock.Now()),
		loads: make(chan struct{}, maxConcurrentLoads), shards: map[kafka.PartitionID]*shard{},
	}
}

// Elect makes this broker the coordinator of a partition in a leader epoch and loads the State from log in the background. It does nothing unless the
// epoch is higher than the partition's current epoch.
func (r *Runtime) Elect(p kafka.PartitionID, epoch kafka.LeaderEpoch, log Log) {
	r.coordinate(p, epoch, log, false)
}

// ElectUnconfirmed is Elect for a restarted broker whose metadata image no controller has confirmed. Another broker may have become the leader in a
// later epoch and made different decisions. Clients therefore receive a retriable error until this coordinator commits a record of its own, which is
// impossible if the followers replicate from another leader.
func (r *Runtime) ElectUnconfirmed(p kafka.PartitionID, epoch kafka.LeaderEpoch, log Log) {
	r.coordinate(p, epoch, log, true)
}

func (r *Runtime) coordinate(p kafka.PartitionID, epoch kafka.LeaderEpoch, log Log, unconfirmed bool) {
	r.mu.Lock()
	old := r.shards[p]
	if r.closed || old != nil && old.epoch >= epoch {
		r.mu.Unlock()
		return
	}
	s := newShard(p, epoch, log, r, unconfirmed)
	s.done.Add(1)
	r.shards[p] = s
	r.mu.Unlock()
	// Stop the old loop first, so that at most one loop appends to the partition.
	go func() {
		if old != nil {
			old.stop()
		}
		s.run()
	}()
}

// Resign stops coordinating a partition that this broker no longer leads in the given epoch. Waiting requests fail with NOT_COORDINATOR. It returns
// after the partition's loop has exited.
func (r *Runtime) Resign(p kafka.PartitionID, epoch kafka.LeaderEpoch) {
	r.mu.Lock()
	s := r.shards[p]
	if s == nil || s.epoch > epoch {
		r.mu.Unlock()
		return
	}
	delete(r.shards, p)
	r.mu.Unlock()
	s.stop()
}

// Close resigns from all partitions.
func (r *Runtime) Close() {
	r.mu.Lock()
	shards := r.shards
	r.shards, r.closed = map[kafka.PartitionID]*shard{}, true
	r.mu.Unlock()
	for _, s := range shards {
		s.cancel()
	}
	for _, s := range shards {
		s.stop()
	}
}
