package group

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/statelog"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// Topic is the name of the topic that stores groups and offsets (Topic.GROUP_METADATA_TOPIC_NAME).
const Topic = kafka.OffsetsTopic

// Config configures Groups. Some fields have a documented default for their zero value.
type Config struct {
	// Group holds the configs that the group state machines use. group.Defaults has Apache Kafka's defaults.
	Group core.Config
	// CommitTimeout is offsets.commit.timeout.ms, the time that a response waits for the high watermark. The default is 5 s.
	CommitTimeout time.Duration
	// Compression is offsets.topic.compression.codec; the zero value is none.
	Compression batch.Compression
	// Persister is the client that share groups use to reach the share coordinators.
	Persister Persister
	// Leaders is used to lower committed offsets that follow lost records. If it is nil, no offset is lowered.
	Leaders Leaders
	// Random is the source of member IDs. A member ID is a member's only secret, so use crypto/rand.Reader.
	Random io.Reader
	Clock  clock.Clock  // defaults to clock.System
	Logger *slog.Logger // nil disables logging
}

// Groups is a broker's group coordinator. It serves the partitions of __consumer_offsets that the broker leads. It is safe for concurrent use.
type Groups struct {
	*statelog.Runtime
	configMu  sync.Mutex // serializes updates of config
	config    atomic.Pointer[core.Config]
	random    io.Reader
	persister Persister
	leaders   Leaders
	metrics   Metrics
	tasks     sync.WaitGroup // goroutines started by runTask and currentConfig
	countedAt atomic.Int64   // start of the last member count in Unix ns; 0 forces a recount
}

// New returns a coordinator that has no partitions yet.
func New(c Config) *Groups {
	g := &Groups{random: c.Random, persister: c.Persister, leaders: c.Leaders}
	g.config.Store(&c.Group)
	g.Runtime = statelog.New(statelog.Options{
		Topic: Topic, New: core.NewCore, NoopRecord: core.NoopRecord(), World: g.currentConfig, Notify: g.onNote, Do: g.runTask,
		CommitTimeout: c.CommitTimeout, Compression: c.Compression, Clock: c.Clock, Logger: c.Logger,
	})
	g.metrics.Metrics = g.Runtime.Metrics()
	return g
}

// Close resigns from all partitions and waits for their background tasks.
func (g *Groups) Close() {
	g.Runtime.Close()
	g.tasks.Wait()
}

// Configure updates the configs that the group state machines use.
func (g *Groups) Configure(change func(*core.Config)) {
	g.configMu.Lock()
	defer g.configMu.Unlock()
	next := *g.config.Load()
	change(&next)
	g.config.Store(&next)
}

// Follow applies a metadata change to the groups' view of the topics.
func (g *Groups) Follow(c *image.Changes) {
	g.Configure(func(next *core.Config) { next.Topics = next.Topics.Next(c) })
}

// uuid generates the random part of a member ID.
func (g *Groups) uuid() (b [16]byte) {
	if _, err := io.ReadFull(g.random, b[:]); err != nil {
		panic("coordinator: failed to read random bytes: " + err.Error())
	}
	return b
}

// read returns the result of f for the committed state of a partition. f may still run after an error.
func (g *Groups) read[T any](ctx context.Context, p kafka.PartitionID, f func(*core.State) T) (T, errcode.Code) {
	response, code := g.Submit(ctx, p, logcore.Request{Read: func(s logcore.State) any { return f(s.(*core.Core).State) }})
	found, _ := response.(T)
	return found, code
}

// readGroup is like read for the partition that stores a group.
func (g *Groups) readGroup[T any](ctx context.Context, id string, f func(*core.State) T) (found T, _ errcode.Code) {
	p, err := g.PartitionOf(id)
	if err != nil {
		return found, errcode.CodeOf(err)
	}
	return g.read(ctx, p, f)
}

// describe is like readGroup for the description of a non-classic group, whose ID cannot be empty.
func (g *Groups) describe[T any](ctx context.Context, id string, f func(*core.State) T) (found T, _ errcode.Code) {
	if id == "" {
		return found, errcode.InvalidGroupID
	}
	return g.readGroup(ctx, id, f)
}
