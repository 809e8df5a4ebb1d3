package share

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/clock"
	"kvorum/internal/histogram"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Topic is the name of the topic that stores share group state (Topic.SHARE_GROUP_STATE_TOPIC_NAME).
const Topic = kafka.ShareStateTopic

// Config configures a Coordinator.
type Config struct {
	// World holds the state machine's configs and the initial metadata image.
	World core.World
	// Prune deletes the records before an offset from a partition of Topic. It must fail unless this broker leads the partition in the epoch.
	Prune func(p kafka.PartitionID, epoch kafka.LeaderEpoch, before kafka.Offset) error
	// CommitTimeout is how long a response waits for the high watermark. Zero means 5 s.
	CommitTimeout time.Duration
	Compression   batch.Compression
	Clock         clock.Clock  // nil means clock.System
	Logger        *slog.Logger // nil disables logging
}

// Coordinator is the share coordinator of a broker. It is safe for concurrent use.
type Coordinator struct {
	*statelog.Runtime
	prune func(kafka.PartitionID, kafka.LeaderEpoch, kafka.Offset) error
	world atomic.Pointer[core.World]
	tasks sync.WaitGroup // tasks started by do

	writes     atomic.Int64
	writeTimes histogram.Times
}

// Writes returns the number of share-partition writes received from partition leaders and the latency of the write requests.
func (c *Coordinator) Writes() (partitions int64, requests *histogram.Times) {
	return c.writes.Load(), &c.writeTimes
}

// New returns a coordinator that owns no partitions. The caller must close it.
func New(cfg Config) *Coordinator {
	c := &Coordinator{prune: cfg.Prune}
	c.world.Store(&cfg.World)
	c.Runtime = statelog.New(statelog.Options{
		Topic: Topic, New: core.New, NoopRecord: core.NoopRecord(), World: func() any { return c.world.Load() }, Do: c.do,
		CommitTimeout: cfg.CommitTimeout, Compression: cfg.Compression, Clock: cfg.Clock, Logger: cfg.Logger,
	})
	return c
}

// Close resigns from all partitions and waits for their background tasks.
func (c *Coordinator) Close() {
	c.Runtime.Close()
	c.tasks.Wait()
}

// SetRestoreWindow changes how long the state of a deleted topic is retained. It must not be called concurrently with itself or with Follow.
func (c *Coordinator) SetRestoreWindow(window time.Duration) {
	next := *c.world.Load()
	next.RestoreWindowMs = window.Milliseconds()
	c.world.Store(&next)
}

// Follow applies a metadata change and notifies the state machines of deleted topics. It must not be called concurrently. A partition that is still
// loading misses the notification and finds the state of deleted topics after it has loaded. provesDeletions is false if a topic that the
// change removes may have been lost in a quorum recovery.
func (c *Coordinator) Follow(changes *image.Changes, provesDeletions bool) {
	next := *c.world.Load()
	next.Image = changes.New
	c.world.Store(&next)
	deleted := core.TopicsDeleted{}
	for t := range changes.Topics() {
		if t.New == nil && provesDeletions {
			deleted[t.Old.ID] = true
		}
	}
	if len(deleted) > 0 {
		c.Send(deleted)
	}
}

// do prunes redundant records in the background. If pruning fails, the next prune task covers the same records.
func (c *Coordinator) do(ctx context.Context, p kafka.PartitionID, epoch kafka.LeaderEpoch, task any) {
	c.tasks.Go(func() {
		if err := c.prune(p, epoch, task.(core.Prune).Before); err != nil && ctx.Err() == nil {
			c.Logger.Warn("failed to prune redundant share group state records", "partition", p, "error", err)
		}
	})
}

// Handle handles one of the request types that sharestate.ParseRequest accepts.
func (c *Coordinator) Handle(ctx context.Context, q kmsg.Request) kmsg.Response {
	ops := core.ParseRequest(q)
	if _, writes := q.(*kmsg.WriteShareGroupStateRequest); writes && len(ops) > 0 {
		c.writes.Add(int64(len(ops)))
		start := c.Clock.Now()
		defer func() { c.writeTimes.Observe(c.Clock.Now().Sub(start)) }()
	}
	results := make([]core.Result, len(ops))
	byLog := map[kafka.PartitionID][]int{}
	for i := range ops {
		p, err := c.PartitionOf(ops[i].ID())
		if err != nil {
			results[i].Err = err
			continue
		}
		byLog[p] = append(byLog[p], i)
	}
	var wg sync.WaitGroup
	for p, indexes := range byLog {
		wg.Go(func() { c.submit(ctx, p, ops, results, indexes) })
	}
	wg.Wait()
	return core.Response(q, ops, results)
}

// submit runs the operations with the given indexes on one partition of the state topic.
func (c *Coordinator) submit(ctx context.Context, p kafka.PartitionID, ops []core.Op, results []core.Result, indexes []int) {
	event := make(core.Ops, len(indexes))
	for i, at := range indexes {
		event[i] = ops[at]
	}
	response, code := c.Submit(ctx, p, logcore.Request{Event: event})
	found, _ := response.([]core.Result)
	for i, at := range indexes {
		if results[at] = (core.Result{Err: code.Err(), Complete: -1}); code == errcode.None {
			results[at] = found[i]
		}
	}
}
