package mirroring

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/core"
	"kvorum/broker/replica"
)

// received is one partition of a Fetch response. It holds what the fetcher knew when the response arrived, because a prefetch changes the session.
type received struct {
	partition *kmsg.FetchResponseTopicPartition
	requested core.Request
	response  core.Response
	preview   core.Preview
}

// planPrefetch updates the session with the predicted positions, and reports whether a Fetch is the next request. Any other request would delay the
// unapplied response by a round trip or a timeout, and a failover in that time would lose its records.
func (f *fetcher) planPrefetch(now time.Time) bool {
	if f.retentionOutdated(now) {
		return false
	}
	locate, _ := f.plan(now)
	for _, s := range locate {
		f.enqueue(s)
	}
	return len(locate) == 0 && f.session.Len() > 0
}

// prefetch applies the previous response while another goroutine sends the next Fetch request. The source still sees one request at a time, so its session
// epochs and quotas work as for any consumer.
func (f *fetcher) prefetch(ctx context.Context, now time.Time, maxBytes int32) (idle time.Duration, err error) {
	f.requestedMs, f.spare = now.UnixMilli(), f.conn.SwapBuffer(f.spare)
	req := f.fetchRequest(0, maxBytes) // A long poll would block the requests that the previous response leads to.
	var resp kmsg.Response
	var sending sync.WaitGroup
	sending.Go(func() { resp, err = f.send(ctx, req) })
	f.applyResponse()
	sending.Wait()
	return f.handleResult(resp, err, maxBytes)
}

// applyResponse applies the unapplied response to the partitions that have neither failed nor changed their routes since it arrived.
func (f *fetcher) applyResponse() {
	appended := map[*fetchState]*replica.Partition{}
	for _, s := range f.unapplied {
		r := s.received
		if s.received = nil; r == nil || f.states[s.partition.name] != s {
			continue
		}
		if local := f.handlePartition(s, r); local != nil {
			appended[s] = local
		}
	}
	f.unapplied = nil
	failed := replica.FlushAll(slices.Collect(maps.Values(appended))) // After all appends, so that the partitions share an fsync.
	for s, local := range appended {
		if err := failed[local]; err != nil {
			s.partition.fail(s.route, err)
			f.postpone(s)
		}
	}
}
