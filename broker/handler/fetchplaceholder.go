package handler

import (
	"context"

	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

const (
	// kafkaGoFetchVersion is the Fetch version that the consumers of github.com/segmentio/kafka-go send.
	kafkaGoFetchVersion = 10
	// maxSkippedBatches limits the number of empty batches that are read into memory at a time.
	maxSkippedBatches = 1024
)

// hidesPlaceholders reports whether a request looks like kafka-go's, which has one partition and no session. After a response with only empty batches,
// kafka-go continues at offset 1 and delivers the whole partition again. The broker prevents that for the batches that Apache Kafka would not have
// (batch.View.Placeholder). Other clients must receive them, because their applications may wait for the position to reach the end offset.
func (f *fetchOp) hidesPlaceholders(o replica.FetchOptions) bool {
	return f.req.Version == kafkaGoFetchVersion && f.req.SessionEpoch == -1 && o.Replica == replica.Consumer && len(f.in) == 1
}

// fetchPastPlaceholders fetches one partition, and again from the next offset while the response starts with placeholders. It also ends a response
// between a placeholder and an adjacent empty batch, because kafka-go parses the header after them as a record. It needs the first one to advance past a
// compressed batch whose last record was compacted.
func (f *fetchOp) fetchPastPlaceholders(ctx context.Context, o replica.FetchOptions) {
	requested, deadline := f.in[0].Offset, f.cfg.Clock.Now().Add(o.MaxWait)
	f.results = f.cfg.Replicas.Fetch(f.ShortWaitContext(ctx, o.MaxWait), o, f.in, f.results)
	for {
		records, onlyEmpty := f.results[0].Records.CutAtPlaceholders(maxSkippedBatches)
		if f.results[0].Records = records; !onlyEmpty {
			return
		}
		end, found := endOfEmptyBatches(records)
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

// endOfEmptyBatches returns the offset after the last batch, if all batches are intact and empty.
func endOfEmptyBatches(records storage.Slice) (end kafka.Offset, found bool) {
	data, err := records.AppendTo(nil)
	if err != nil {
		return 0, false
	}
	for v, err := range batch.All(data) {
		if err != nil || v.Count() > 0 {
			return 0, false
		}
		end = v.EndOffset()
	}
	return end, true
}
