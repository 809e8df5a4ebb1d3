// Package leaderlog serves fetch requests from a log, for every simulated leader. The followers apply the responses with broker/replica/follower.
package leaderlog

import (
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Check returns the response to a fetch without its records. ok is true if the fetcher's log, which ends at offset with a record of lastEpoch, can
// continue with this log's records. Otherwise the response is either out of range or has a diverging epoch.
//
// The epoch is checked first, because a diverged log that ends after this one must be truncated instead of restarted.
func Check(l *storage.Log, offset kafka.Offset, lastEpoch kafka.LeaderEpoch) (a core.FetchResponse, ok bool) {
	a = core.FetchResponse{Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}, HighWatermark: l.HighWatermark(), LogStart: l.LogStart(), LogEnd: l.LogEnd()}
	a.Gaps = core.Gaps{Known: true, SparseEnd: l.Gaps().SparseEnd()}
	if lastEpoch != kafka.NoEpoch {
		switch epoch, end := l.Epochs().End(lastEpoch); {
		case epoch == kafka.NoEpoch || end == kafka.NoOffset:
			a.OutOfRange = true
			return a, false
		case epoch < lastEpoch || end < offset:
			a.Diverging = kafka.EpochOffset{Epoch: epoch, Offset: end}
			return a, false
		}
	}
	a.OutOfRange = offset < a.LogStart || offset > a.LogEnd
	return a, !a.OutOfRange
}

// Read returns the local records from an offset up to upTo. The result has the whole first batch, but may end inside a later one.
func Read(l *storage.Log, from, upTo kafka.Offset, maxBytes int) ([]byte, error) {
	slice, err := l.Read(from, maxBytes, upTo, true)
	if err != nil || slice.Len() == 0 {
		return nil, err
	}
	defer slice.Release()
	return slice.AppendTo(nil)
}

// ReadBatches is like Read up to the end of the log, but returns only whole batches.
func ReadBatches(l *storage.Log, from kafka.Offset, maxBytes int) ([]byte, error) {
	data, err := Read(l, from, l.LogEnd(), maxBytes)
	n := 0
	for v, err := range batch.All(data) {
		if err == nil {
			n += v.Size()
		}
	}
	return data[:n], err
}
