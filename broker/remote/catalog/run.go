package catalog

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// createBackoff is the delay between attempts to create the topic.
const createBackoff = 2 * time.Second

// supervisor is the state of Run.
type supervisor struct {
	*Catalogs
	fetchers map[kafka.BrokerID]*runningFetcher
	// stopCheckpoints stops the goroutine that writes the checkpoints of the current shards.
	stopCheckpoints func()
}

type runningFetcher struct {
	assignment
	stop func()
}

// Run loads the checkpoints and follows the topic until ctx is canceled. It then writes the checkpoints.
func (c *Catalogs) Run(ctx context.Context) {
	c.loadCheckpoints()
	r := &supervisor{Catalogs: c, fetchers: map[kafka.BrokerID]*runningFetcher{}, stopCheckpoints: loop.Start(ctx, c.checkpointPeriodically)}
	for ctx.Err() == nil {
		im := c.cfg.Images.Load()
		if r.follow(ctx, im); !r.needsTopic(im) || r.create(ctx) {
			_ = c.cfg.Images.Wait(ctx, func(now *image.Image) bool { return now != im }) // It fails only if ctx is canceled.
		}
	}
	r.assign(ctx, nil)
	r.stopCheckpoints()
	close(c.stopped)
	c.ends.Close()
	c.writes.Close()
	c.checkpoint(true)
}

// follow adapts the shards and fetchers to an image.
func (r *supervisor) follow(ctx context.Context, im *image.Image) {
	topic, shards := im.TopicByName(Topic), r.allShards()
	switch {
	case im.At().Offset == kafka.NoOffset:
		return // The broker has no metadata yet.
	case topic == nil:
		r.assign(ctx, nil)
		for _, s := range shards {
			s.forgetDeleted(im) // This also wakes the callers that wait for the deleted topic.
		}
		if len(shards) > 0 && !slices.ContainsFunc(shards, (*shard).hasCatalogs) {
			r.replaceShards(ctx, nil)
		}
		return
	case topic.PartitionCount() == 0:
		return // The partitions follow in a later image.
	case len(shards) == 0 || shards[0].topicID != topic.ID:
		r.replaceShards(ctx, topic)
	}
	r.createErr.Store(nil)
	assignments, accept := map[kafka.BrokerID]assignment{}, r.cfg.AcceptIncomplete()
	for _, s := range r.allShards() {
		if accept {
			r.degrade(s, func() {})
		}
		p := topic.Partition(s.partition)
		if p == nil || im.Broker(p.Leader) == nil {
			s.failRead(errNoLeader)
			continue
		}
		assignments[p.Leader] = assignment{im.Broker(p.Leader).Epoch, append(assignments[p.Leader].shards, ledShard{s, p.LeaderEpoch})}
	}
	r.assign(ctx, assignments)
}

// assign restarts the fetchers whose assignment has changed. It stops all of them before it starts any, so that no shard has two fetchers.
func (r *supervisor) assign(ctx context.Context, assignments map[kafka.BrokerID]assignment) {
	for leader, f := range r.fetchers {
		if !f.equal(assignments[leader]) {
			f.stop()
			delete(r.fetchers, leader)
		}
	}
	for leader, a := range assignments {
		if r.fetchers[leader] == nil {
			r.fetchers[leader] = &runningFetcher{a, loop.Start(ctx, func(ctx context.Context) { r.fetch(ctx, leader, a) })}
		}
	}
}

func (s *shard) hasCatalogs() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.catalogs) > 0
}

// replaceShards creates the shards of a new topic. They inherit the catalogs of the previous topic, which may be the only description of segments that
// still exist. topic may be nil if there are no such catalogs.
func (r *supervisor) replaceShards(ctx context.Context, topic *image.Topic) {
	r.assign(ctx, nil)
	r.stopCheckpoints()
	var shards []*shard
	if topic != nil {
		shards = r.newShards(topic.ID, int32(topic.PartitionCount()))
	}
	for _, s := range r.allShards() {
		s.update(func() {
			r.inherit(shards, &s.fold)
			s.loaded = false
		})
	}
	r.shards.Store(&shards)
	r.checkpoint(true)
	r.removeStaleCheckpoints()
	r.stopCheckpoints = loop.Start(ctx, r.checkpointPeriodically)
}

// inherit moves the catalogs of another incarnation of the topic into shards that are not in use yet. If that topic had any segments, all shards are
// incomplete, because this broker may not have read all of its records.
func (c *Catalogs) inherit(shards []*shard, from *fold) {
	if len(from.catalogs) == 0 {
		return
	}
	for p, v := range from.catalogs {
		from.remove(p)
		if s := shards[p.MetadataPartition(int32(len(shards)))]; s.catalogs[p] == nil {
			s.insert(p, v.catalog)
		}
	}
	for _, s := range shards {
		s.loaded = true
		c.degrade(s, func() { s.lose("the topic was deleted and created again") })
	}
}

// needsTopic reports whether the topic should be created. A deleted topic is not replaced without the operator's consent, so that it can be restored.
func (r *supervisor) needsTopic(im *image.Image) bool {
	needed := im.TopicByName(Topic) == nil && (len(r.allShards()) == 0 || r.cfg.AcceptIncomplete()) && im.HasTieredTopic()
	if !needed {
		r.createErr.Store(nil)
	}
	return needed
}

// create makes one attempt to create the topic, and reports whether it succeeded. After a failure, it waits until the next attempt is due.
func (r *supervisor) create(ctx context.Context) bool {
	err := r.cfg.Create(ctx, r.cfg.NewTopic.request())
	if r.cfg.Images.Load().TopicByName(Topic) != nil {
		return true
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		r.createErr.Store(&err)
	}
	wait, cancel := context.WithTimeout(ctx, createBackoff)
	defer cancel()
	return r.cfg.Images.Wait(wait, func(im *image.Image) bool { return im.TopicByName(Topic) != nil }) == nil
}
