package mirroring

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/core"
	"kvorum/broker/mirroring/source"
	"kvorum/broker/replica"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// handleFetch accounts for a Fetch response, and applies it. If the source has more records, it leaves the response unapplied, so that the next request
// can be sent first. maxBytes is the limit of the request.
func (f *fetcher) handleFetch(resp *kmsg.FetchResponse, maxBytes int) error {
	now := time.Now()
	f.emptyResponses++
	if resp.ThrottleMillis > 0 {
		f.throttledAt, f.throttledUntil = now, now.Add(min(time.Duration(resp.ThrottleMillis)*time.Millisecond, maxThrottle))
	}
	switch code := errcode.Code(resp.ErrorCode); {
	case code == errcode.None:
	case f.session.Lost(code):
		f.resetSession()
		return nil
	default:
		return sourceError(code)
	}
	f.failures = 0
	if resp.ThrottleMillis <= 0 { // A throttled response omits partitions that have changed.
		f.respondedAt = now
		if f.alone != nil && f.aloneAtEnd {
			f.alone.suspect = false
		}
	}
	hasMore, bytes := false, 0
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if resp.Version > source.LastNamedFetch {
			t.Topic = f.names[t.TopicID]
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			bytes += len(p.RecordBatches)
			s := f.states[kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(p.Partition)}]
			if s != nil && f.session.Contains(&s.cached) {
				hasMore = f.receive(s, p, resp.ThrottleMillis > 0).Behind || hasMore
			}
		}
	}
	if resp.ThrottleMillis > 0 {
		f.requestedMs = 0
	}
	f.router.bandwidth.spend(bytes, now)
	if bytes > 0 {
		f.emptyResponses = 0
	}
	if bytes >= maxBytes/2 || resp.ThrottleMillis > 0 {
		f.limitedAt = now
	}
	if !f.session.Advance(resp.SessionID) {
		f.resetSession()
	}
	if !hasMore {
		f.applyResponse()
	}
	if bytes > smallResponseBytes {
		f.behindAt = time.Now()
	}
	return nil
}

// receive adds one partition of a Fetch response to the unapplied response.
func (f *fetcher) receive(s *fetchState, p *kmsg.FetchResponseTopicPartition, throttled bool) core.Preview {
	r := &received{partition: p, requested: s.cached.Position().Request, response: core.Response{
		LogStart: kafka.Offset(p.LogStartOffset), HighWatermark: kafka.Offset(p.HighWatermark), DivergingEnd: kafka.Offset(p.DivergingEpoch.EndOffset),
		Records: p.RecordBatches, Exhaustive: s == f.alone && s.partition.sourceCompacts && !throttled,
		RequestedMs: f.requestedMs, Retention: f.retention[s.partition.name.Topic],
	}}
	if errcode.Code(p.ErrorCode) == errcode.None {
		r.preview = core.PreviewOf(r.requested, r.response)
	}
	s.received, f.unapplied = r, append(f.unapplied, s)
	f.enqueue(s)
	return r.preview
}

// handlePartition applies one partition of a Fetch response. It returns the replica if it has appended records.
func (f *fetcher) handlePartition(s *fetchState, r *received) (appendedTo *replica.Partition) {
	f.enqueue(s)
	p, code, advanced := s.partition, errcode.Code(r.partition.ErrorCode), false
	p.use(s.route, func(local *replica.Partition, l LocalLog) (err error) {
		switch {
		case !p.core.Awaits(l, r.requested): // An outdated response must neither cause an error nor clear one.
		case code == errcode.OffsetOutOfRange:
			p.core.OutOfRange()
		case code == errcode.CorruptMessage:
			p.core.RejectBatch(sourceError(code))
		case code != errcode.None:
			f.router.refresh()
			err = sourceError(code)
		default:
			if err = checkPartition(r.partition); err == nil {
				appendedTo, advanced, err = p.fetched(local, l, r.requested, r.response)
			}
		}
		return err
	})
	if advanced {
		s.failures = 0
	} else {
		f.postpone(s)
	}
	return appendedTo
}

// checkPartition returns an error for a response that has no error code, but cannot be used.
func checkPartition(p *kmsg.FetchResponseTopicPartition) error {
	switch {
	case p.PreferredReadReplica >= 0 && len(p.RecordBatches) == 0:
		return fmt.Errorf("the source redirects the mirror to broker %d, but a mirror fetches only from leaders; check replica.selector.class at the source",
			p.PreferredReadReplica)
	case p.HighWatermark < 0 && p.DivergingEpoch.EndOffset < 0:
		return fmt.Errorf("the source returned the invalid high watermark %d", p.HighWatermark)
	}
	return nil
}

// reject handles an error that the source has returned for a partition.
func (f *fetcher) reject(s *fetchState, code errcode.Code) {
	s.partition.fail(s.route, sourceError(code))
	f.postpone(s)
	f.router.refresh()
}

// locate requests the source's log start offsets and high watermarks of some partitions, or the offsets of the timestamps that they ask for.
func (f *fetcher) locate(ctx context.Context, states []*fetchState) error {
	starts, err := f.listOffsets(ctx, states, listoffsets.Earliest)
	if err != nil {
		return err
	}
	ends, err := f.listOffsets(ctx, states, listoffsets.Latest)
	if err != nil {
		return err
	}
	for _, s := range states {
		start, end := starts[s.partition.name], ends[s.partition.name]
		switch {
		case start.Omitted || end.Omitted:
			f.reject(s, errcode.UnknownTopicOrPartition)
		case start.Code != errcode.None || end.Code != errcode.None:
			f.reject(s, cmp.Or(start.Code, end.Code))
		case s.planned.Kind == core.FindNewer:
			s.partition.apply(s.route, func(c *core.Partition, l core.Log) { c.HandleNewer(l, end.Offset, end.TimestampMs) })
			f.enqueue(s)
		case start.Offset < 0 || end.Offset < start.Offset:
			f.reject(s, errcode.OffsetNotAvailable)
		default:
			s.partition.apply(s.route, func(c *core.Partition, l core.Log) { c.HandleOffsets(l, start.Offset, end.Offset) })
			f.enqueue(s)
		}
	}
	return nil
}

func (f *fetcher) listOffsets(ctx context.Context, states []*fetchState, timestamp int64) (listoffsets.Results, error) {
	var req listoffsets.Request
	for _, s := range states {
		if s.planned.Kind == core.FindNewer && timestamp == listoffsets.Latest {
			req.Add(s.partition.name, s.epoch, s.planned.TimestampMs)
		} else {
			req.Add(s.partition.name, s.epoch, timestamp)
		}
	}
	return req.Send(ctx, f.send)
}
