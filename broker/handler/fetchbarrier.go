package handler

import (
	"context"
	"time"

	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const (
	// kafkaGoFetchVersion is the Fetch version that the consumers of github.com/segmentio/kafka-go send.
	kafkaGoFetchVersion = 10
	// maxSkippedBarriers limits the size of a response that is examined for barriers.
	maxSkippedBarriers = 8
)

// skipBarriers fetches again from the next offset while the response has only producer barriers, which end the log of a promoted mirror topic. After
// such a response, kafka-go continues at offset 1 and delivers the whole partition again. Its requests have one partition and no session. Other clients
// must receive the barrier, because their applications may wait for the position to reach the end offset.
func (f *fetchOp) skipBarriers(ctx context.Context, o replica.FetchOptions, start time.Time) {
	if f.req.Version != kafkaGoFetchVersion || f.req.SessionEpoch != -1 || o.Replica != replica.Consumer || len(f.results) != 1 {
		return
	}
	for requested, deadline := f.in[0].Offset, start.Add(o.MaxWait); ; {
		end, found := endOfBarriers(f.results[0].Records)
		if !found {
			return
		}
		replica.ReleaseAll(f.results)
		f.in[0].Offset, o.MaxWait = end, max(0, deadline.Sub(f.cfg.Clock.Now()))
		f.results = f.cfg.Replicas.Fetch(f.ShortWaitContext(ctx, o.MaxWait), o, f.in, f.results[:0])
		if r := &f.results[0]; r.Err == nil && r.Records.Len() == 0 { // kafka-go expects records unless the high watermark equals its fetch offset.
			r.HighWatermark, r.LastStable = requested, min(r.LastStable, requested)
		}
	}
}

// endOfBarriers returns the offset after the last batch, if all batches are producer barriers.
func endOfBarriers(records storage.Slice) (end kafka.Offset, found bool) {
	if n := records.Len(); n == 0 || n%batch.HeaderSize != 0 || n > maxSkippedBarriers*batch.HeaderSize {
		return 0, false
	}
	data, err := records.AppendTo(nil)
	if err != nil {
		return 0, false
	}
	for v, err := range batch.All(data) {
		if err != nil || !v.Barrier() {
			return 0, false
		}
		end = v.EndOffset()
	}
	return end, true
}
