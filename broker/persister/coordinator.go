package persister

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/sharestate"
	"kvorum/broker/statelog"
	"kvorum/broker/statelog/core"
	"kvorum/internal/clock"
	"kvorum/internal/histogram"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// Topic is the name of the topic that the state of share groups is kept in
// (Topic.SHARE_GROUP_STATE_TOPIC_NAME).
const Topic = kafka.ShareStateTopic

// Config is what a Coordinator works with.
type Config struct {
	// World are the rules; its image is that of the start.
	World sharestate.World
	// Prune deletes the records of a partition of Topic before an offset.
	Prune func(ctx context.Context, p kafka.PartitionID, before kafka.Offset) error
	// CommitTimeout is how long an answer waits for the high watermark; 0 is 5 s.
	CommitTimeout time.Duration
	Compression   batch.Compression
	Clock         clock.Clock  // nil: clock.System
	Logger        *slog.Logger // nil: none
}

// Coordinator is the share coordinator of a broker. It is safe for concurrent use.
type Coordinator struct {
	*statelog.Runtime
	prune func(context.Context, kafka.PartitionID, kafka.Offset) error
	world atomic.Pointer[sharestate.World]
	tasks sync.WaitGroup // see do

	writes     atomic.Int64
	writeTimes histogram.Times
}

// Writes counts what leaders of partitions have said of them, and returns the times of the requests with that, until
// they were answered.
func (c *Coordinator) Writes() (partitions int64, requests *histogram.Times) {
	return c.writes.Load(), &c.writeTimes
}

// New makes a coordinator without partitions. The caller closes it.
func New(cfg Config) *Coordinator {
	c := &Coordinator{prune: cfg.Prune}
	c.world.Store(&cfg.World)
	c.Runtime = statelog.New(statelog.Options{
		Topic: Topic, New: sharestate.New, Nothing: sharestate.Nothing(), World: func() any { return c.world.Load() }, Do: c.do,
		CommitTimeout: cfg.CommitTimeout, Compression: cfg.Compression, Clock: cfg.Clock, Logger: cfg.Logger,
	})
	return c
}

// Close resigns from all partitions, and waits for what was done for them.
func (c *Coordinator) Close() {
	c.Runtime.Close()
	c.tasks.Wait()
}

// Follow tells states of the topics as they are after a change of the metadata; there is one
// caller. A partition that is loading misses the deletion of topics, and finds their state when it has loaded.
func (c *Coordinator) Follow(changes *image.Changes) {
	next := *c.world.Load()
	next.Image = changes.New
	c.world.Store(&next)
	gone := sharestate.TopicsDeleted{}
	for t := range changes.Topics() {
		if t.New == nil {
			gone[t.Old.ID] = true
		}
	}
	if len(gone) > 0 {
		c.Send(gone)
	}
}

// do has records deleted that nobody needs. One that cannot be is tried again with the next.
func (c *Coordinator) do(ctx context.Context, p kafka.PartitionID, _ kafka.LeaderEpoch, task any) {
	c.tasks.Go(func() {
		if err := c.prune(ctx, p, task.(sharestate.Prune).Before); err != nil && ctx.Err() == nil {
			c.Logger.Warn("records of share groups that nobody needs could not be deleted", "partition", p, "error", err)
		}
	})
}

// Answer answers one of the requests that sharestate.Questions knows.
func (c *Coordinator) Answer(ctx context.Context, q kmsg.Request) kmsg.Response {
	questions := sharestate.Questions(q)
	if _, writes := q.(*kmsg.WriteShareGroupStateRequest); writes && len(questions) > 0 {
		c.writes.Add(int64(len(questions)))
		began := c.Clock.Now()
		defer func() { c.writeTimes.Observe(c.Clock.Now().Sub(began)) }()
	}
	answers := make([]sharestate.Answer, len(questions))
	byLog := map[kafka.PartitionID][]int{}
	for i := range questions {
		p, err := c.PartitionOf(questions[i].ID())
		if err != nil {
			answers[i].Err = err
			continue
		}
		byLog[p] = append(byLog[p], i)
	}
	var asked sync.WaitGroup
	for p, places := range byLog {
		asked.Go(func() { c.ask(ctx, p, questions, answers, places) })
	}
	asked.Wait()
	return sharestate.Response(q, questions, answers)
}

// ask asks the questions at some places of one partition of the topic.
func (c *Coordinator) ask(ctx context.Context, p kafka.PartitionID, questions []sharestate.Question, answers []sharestate.Answer, places []int) {
	event := make(sharestate.Asked, len(places))
	for i, at := range places {
		event[i] = questions[at]
	}
	answer, code := c.Ask(ctx, p, core.Request{Event: event})
	found, _ := answer.([]sharestate.Answer)
	for i, at := range places {
		if answers[at] = (sharestate.Answer{Err: code.Err(), Complete: -1}); code == errors.None {
			answers[at] = found[i]
		}
	}
}
