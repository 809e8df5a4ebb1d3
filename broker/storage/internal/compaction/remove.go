package compaction

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// Remove returns a batch without the records at the given offsets. A batch that loses all of them keeps its header, which has the producer's sequence number.
func Remove(v batch.View, removed func(kafka.Offset) bool) (batch.View, error) {
	var f Filter
	it, err := f.walk(v)
	if err != nil {
		return nil, err
	}
	k := survivors{maxMs: -1}
	k.horizon, k.hasHorizon = v.DeleteHorizon()
	for i := int32(0); it.Next(); i++ {
		if !removed(it.Offset()) {
			k.indexes = append(k.indexes, i)
			k.count++
			k.maxMs = max(k.maxMs, v.BaseTimestamp()+it.Record().TimestampDelta)
		}
	}
	switch {
	case it.Err() != nil:
		return nil, it.Err()
	case k.count == v.Count():
		return v, nil
	case k.count == 0:
		return appendEmpty(nil, v), nil
	}
	return f.rewrite(nil, v, &k)
}
