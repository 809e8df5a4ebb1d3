package catalog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
	"kvorum/protocol/listoffsets"
)

const (
	// maxWait is the duration of a long poll. It also bounds the time to notice a dead connection, together with requestTimeout.
	maxWait = 10 * time.Second
	// maxFetchBytes and maxPartitionBytes limit the records in a Fetch response.
	maxFetchBytes, maxPartitionBytes = 8 << 20, 1 << 20
	// divergenceVersion is the first version of Fetch that detects truncation (KIP-595).
	divergenceVersion = 12
)

var retryBackoff = backoff.Schedule{Initial: 20 * time.Millisecond, Max: 2 * time.Second}

// assignment is what a fetcher reads: the shards that one registration of a broker leads.
type assignment struct {
	broker kafka.BrokerEpoch
	shards []ledShard
}

// ledShard is a shard with the current leader epoch of its partition.
type ledShard struct {
	*shard
	epoch kafka.LeaderEpoch
}

func (a assignment) equal(b assignment) bool {
	return a.broker == b.broker && slices.Equal(a.shards, b.shards)
}

// fetcher reads the metadata partitions of one leader. It fetches as a consumer, so it receives only committed records.
type fetcher struct {
	c          *Catalogs
	leader     kafka.BrokerID
	partitions []*fetchState
	conn       batcher.Link
	// jitter is drawn once per fetch, so that the partitions that fail together are retried in one request.
	jitter float64
}

// fetchState is the fetcher's state for one partition. A partition that fails is left out of requests until retryAt, because its error would end every
// long poll immediately.
type fetchState struct {
	ledShard
	// confirmed is true if the last fetch succeeded.
	confirmed bool
	failures  int
	retryAt   time.Time
}

// fetch reads the assigned shards until ctx is canceled.
func (c *Catalogs) fetch(ctx context.Context, leader kafka.BrokerID, a assignment) {
	f := &fetcher{c: c, leader: leader}
	for _, s := range a.shards {
		f.partitions = append(f.partitions, &fetchState{ledShard: s})
	}
	defer f.disconnect()
	for ctx.Err() == nil {
		f.jitter = rand.Float64()
		due, wait := f.due(time.Now())
		if len(due) == 0 {
			clock.Sleep(ctx, wait)
		} else if err := f.fetchOnce(ctx, due, wait); err != nil && ctx.Err() == nil {
			f.disconnect()
			for _, p := range due {
				f.fail(p, err)
			}
		}
	}
}

// due returns the partitions to fetch and how long the request may wait. A request with an unconfirmed partition does not wait, because Sync needs its
// response even if there are no new records.
func (f *fetcher) due(now time.Time) (due []*fetchState, wait time.Duration) {
	wait = maxWait
	for _, p := range f.partitions {
		if delay := p.retryAt.Sub(now); delay > 0 {
			wait = min(wait, delay+time.Millisecond) // The request's wait is rounded down to milliseconds.
			continue
		}
		if due = append(due, p); !p.confirmed {
			wait = 0
		}
	}
	return due, wait
}

func (f *fetcher) fail(p *fetchState, err error) {
	p.confirmed, p.failures = false, p.failures+1
	p.retryAt = time.Now().Add(retryBackoff.Jittered(p.failures, f.jitter))
	p.failRead(fmt.Errorf("fetch from broker %d: %w", f.leader, err))
}

func (f *fetcher) disconnect() {
	if f.conn != nil {
		f.conn.Close()
		f.conn = nil
	}
}

// do sends a request, and connects first if necessary. It disconnects after an error.
func (f *fetcher) do(ctx context.Context, req kmsg.Request, wait time.Duration) (res kmsg.Response, err error) {
	ctx, cancel := clock.WithIdleTimeout(ctx, wait+requestTimeout)
	defer cancel()
	if f.conn == nil {
		if f.conn, err = f.c.cfg.Dial(ctx, f.leader); err != nil {
			return nil, err
		}
	}
	if res, err = f.conn.Do(ctx, req); err != nil {
		f.disconnect()
	}
	return res, err
}

// fetchOnce sends one Fetch request and applies the response. A returned error applies to all partitions.
func (f *fetcher) fetchOnce(ctx context.Context, due []*fetchState, wait time.Duration) error {
	body, err := f.do(ctx, fetchRequest(due, wait), wait)
	if err != nil {
		return err
	}
	res := body.(*kmsg.FetchResponse)
	switch {
	case res.ErrorCode != 0:
		return errcode.Code(res.ErrorCode).Err()
	case res.Version < divergenceVersion:
		return fmt.Errorf("the broker supports only Fetch version %d, which cannot detect truncation", res.Version)
	}
	results := map[kafka.PartitionID]*kmsg.FetchResponseTopicPartition{}
	for _, t := range res.Topics {
		for i, p := range t.Partitions {
			results[kafka.PartitionID(p.Partition)] = &t.Partitions[i]
		}
	}
	for _, p := range due {
		if err := f.handle(ctx, p, results[p.partition]); err != nil && ctx.Err() == nil {
			f.fail(p, err)
		}
	}
	clock.Sleep(ctx, min(time.Duration(res.ThrottleMillis)*time.Millisecond, maxWait))
	return nil
}

func fetchRequest(due []*fetchState, wait time.Duration) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch = -1, -1
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), 1, maxFetchBytes
	for _, s := range due {
		p, at := fetch.Add(req, fetch.Key{TopicPartition: s.topicPartition(), TopicID: s.topicID}), s.position()
		p.CurrentLeaderEpoch, p.PartitionMaxBytes = int32(s.epoch), maxPartitionBytes
		p.FetchOffset, p.LastFetchedEpoch = int64(at.Offset), int32(at.Epoch)
	}
	return req
}

// handle applies the result of one partition, which is nil if the response omits it.
func (f *fetcher) handle(ctx context.Context, p *fetchState, r *kmsg.FetchResponseTopicPartition) error {
	at := p.position()
	switch {
	case r == nil:
		return errors.New("the response omits the partition, probably because a client quota throttles this broker")
	case at.Epoch > p.epoch:
		// A leader that this broker knows from outdated metadata lacks later records without having truncated them.
		return fmt.Errorf("this broker has read records of leader epoch %d, but its metadata shows leader epoch %d", at.Epoch, p.epoch)
	case errcode.Code(r.ErrorCode) == errcode.OffsetOutOfRange:
		return f.seekToStart(ctx, p)
	case r.ErrorCode != 0:
		return errcode.Code(r.ErrorCode).Err()
	case r.PreferredReadReplica >= 0:
		return fmt.Errorf("the leader's replica selector redirects this broker to broker %d", r.PreferredReadReplica)
	case r.DivergingEpoch.EndOffset >= 0:
		// The logs may also differ before the end of the leader's epoch, and only the epoch of the last record is known here. Reading the whole log again
		// finds every record that has replaced a truncated one.
		return f.seekToStart(ctx, p)
	}
	if err := f.c.applyFetched(p.shard, r.RecordBatches); err != nil {
		return fmt.Errorf("offset %d: %w", p.position().Offset, err)
	}
	p.confirm(p.epoch, kafka.Offset(r.HighWatermark))
	p.confirmed, p.failures = true, 0
	return nil
}

// seekToStart continues at the leader's log start offset. It always returns an error, so that a leader that keeps rejecting the offset causes a backoff.
func (f *fetcher) seekToStart(ctx context.Context, p *fetchState) error {
	var req listoffsets.Request
	req.Add(p.topicPartition(), p.epoch, listoffsets.Earliest)
	results, err := req.Send(ctx, func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return f.do(ctx, req, 0) })
	if err != nil {
		return err
	}
	start, err := p.offsetIn(results)
	if err != nil {
		return err
	}
	f.c.seekTo(p.shard, start)
	return fmt.Errorf("the leader does not have the expected records; continuing at offset %d", start)
}
