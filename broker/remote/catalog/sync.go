package catalog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"kvorum/broker/batcher"
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// errRetry means that an attempt has to start over without having failed.
var errRetry = errors.New("the metadata partition changed")

// Sync returns once every record for p that was committed before the call has been applied. It retries until ctx is done, but fails immediately with
// [ErrIncomplete] if a record may be missing, and if the broker is not authorized. Concurrent calls share requests.
func (c *Catalogs) Sync(ctx context.Context, p core.Partition) error {
	err := c.retry(ctx, p, func(to route) error {
		if err := to.complete(); err != nil {
			return err
		}
		// A new leader rejects this request until it has reached its predecessor's high watermark (KIP-207). A Fetch response has no such guarantee.
		q := &endQuery{ledShard: to.ledShard}
		if err := c.ends.SendUnlessMoved(ctx, to.leader, q, to.moved); err != nil {
			return err
		}
		if q.err != nil {
			return q.err
		}
		if err := to.awaitApplied(ctx, q.end); err != nil {
			return err
		}
		return to.complete()
	})
	if err != nil {
		return fmt.Errorf("read the remote segments of %s from %s: %w", p.TopicPartition, Topic, err)
	}
	return nil
}

// route is the destination of one attempt to query or write a metadata partition.
type route struct {
	c *Catalogs
	ledShard
	leader kafka.BrokerID
	// seeksBefore is the value of shard.seeks before the attempt.
	seeksBefore int
}

// routeOf returns the current route to the metadata partition of p.
func (c *Catalogs) routeOf(p core.Partition) (route, error) {
	s, topic := c.shardOf(p), c.cfg.Images.Load().TopicByName(Topic)
	switch {
	case s == nil && topic == nil:
		if err := c.createErr.Load(); err != nil {
			return route{}, fmt.Errorf("the topic cannot be created: %v", *err) // The cause is not wrapped, because Run retries whatever it is.
		}
		return route{}, errors.New("the topic does not exist yet")
	case s == nil || topic != nil && topic.ID != s.topicID:
		return route{}, errRetry // Run has not seen this image yet.
	}
	if err := checkTopic(s.source, topic); err != nil {
		return route{}, err
	}
	partition := topic.Partition(s.partition)
	if partition == nil || partition.Leader == kafka.NoLeader {
		return route{}, errNoLeader
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return route{c, ledShard{s, partition.LeaderEpoch}, partition.Leader, s.seeks}, nil
}

// moved reports whether the route is outdated.
func (r route) moved() bool {
	partition := r.c.cfg.Images.Load().Partition(r.topicID, r.partition)
	return partition == nil || partition.LeaderEpoch != r.epoch
}

func (r route) complete() error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.incomplete()
}

// awaitApplied waits until the records before end have been applied. The leader must also have confirmed the shard's position, because a shard that has
// read truncated records may be past end without having the leader's records.
func (r route) awaitApplied(ctx context.Context, end kafka.Offset) error {
	for {
		r.mu.RLock()
		applied, sought, readErr, changed := r.next >= end && r.verified == r.epoch, r.seeks != r.seeksBefore, r.readErr, r.changed
		r.mu.RUnlock()
		switch {
		case sought || r.moved(): // After an unclean election, other records may fill the offsets before end.
			return errRetry
		case applied:
			return nil
		case denied(readErr):
			return readErr
		}
		select {
		case <-changed:
		case <-r.c.stopped:
			return errRetry
		case <-ctx.Done():
			return errors.Join(ctx.Err(), readErr)
		}
	}
}

// retry calls attempt with the current route until it succeeds or fails permanently, or until ctx is done.
func (c *Catalogs) retry(ctx context.Context, p core.Partition, attempt func(route) error) error {
	for failures := 1; ; failures++ {
		moved := func() bool { return false }
		to, err := c.routeOf(p)
		if err == nil {
			moved, err = to.moved, attempt(to)
		}
		if err == nil || permanent(err) {
			return err
		}
		if errors.Is(batcher.Backoff(ctx, retryBackoff.Jittered(failures, rand.Float64()), moved), batcher.ErrMoved) {
			failures = 0
		}
		select {
		case <-c.stopped:
			return errors.New("the broker is shutting down")
		default:
		}
		if ctx.Err() != nil {
			if !errors.Is(err, ctx.Err()) {
				err = fmt.Errorf("%w: %w", ctx.Err(), err)
			}
			return err
		}
	}
}

// permanent reports whether a retry would fail in the same way.
func permanent(err error) bool {
	if wire, ok := errors.AsType[*errcode.Error](err); ok && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		return !errcode.CodeOf(wire).Retriable()
	}
	return errors.Is(err, ErrIncomplete)
}

func denied(err error) bool { return errors.Is(err, errcode.TopicAuthorizationFailed.Err()) }

// endQuery is the query for the high watermark of one metadata partition, and its result.
type endQuery struct {
	ledShard
	end kafka.Offset
	err error
}

// listEnds answers all queries with one ListOffsets request.
func listEnds(ctx context.Context, conn batcher.Link, queries []*endQuery) error {
	var req listoffsets.Request
	var distinct []ledShard
	for _, q := range queries {
		if !slices.ContainsFunc(distinct, func(s ledShard) bool { return s.partition == q.partition }) {
			distinct = append(distinct, q.ledShard)
			req.Add(q.topicPartition(), q.epoch, listoffsets.Latest)
		}
	}
	results, err := req.Send(ctx, conn.Do)
	if err != nil {
		return err
	}
	for _, q := range queries {
		if q.end, q.err = q.offsetIn(results); !slices.Contains(distinct, q.ledShard) {
			q.err = errRetry // The request named another leader epoch.
		}
	}
	return nil
}

// offsetIn returns the shard's offset in the results of a ListOffsets request.
func (s *shard) offsetIn(results listoffsets.Results) (kafka.Offset, error) {
	r := results[s.topicPartition()]
	if r.Omitted || r.Code == errcode.None && !r.Found() {
		return 0, fmt.Errorf("the ListOffsets response has no offset for partition %d", s.partition)
	}
	return r.Offset, r.Code.Err()
}
