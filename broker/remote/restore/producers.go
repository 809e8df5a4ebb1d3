package restore

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
)

// AffectedProducer is a transactional producer whose last transactions may be restored in some partitions only, because each has its own recovery point.
type AffectedProducer struct {
	ID kafka.ProducerID `json:"producer_id"`
	// LastMs is the latest timestamp of its restored batches and markers.
	LastMs int64    `json:"last_ms"`
	Topics []string `json:"topics"`
}

// noteProducer remembers a producer of a restored log if it uses transactions.
func (w *logWriter) noteProducer(topic string, e producer.Entry) {
	if e.TransactionFirst == kafka.NoOffset && e.CoordinatorEpoch < 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	known := w.producers[e.ID]
	topics := slices.Compact(slices.Sorted(slices.Values(append(known.Topics, topic))))
	w.producers[e.ID] = AffectedProducer{ID: e.ID, LastMs: max(known.LastMs, e.TimestampMs), Topics: topics}
}

// affectedProducers returns the producers that write has found, the latest first.
func (w *logWriter) affectedProducers() []AffectedProducer {
	return slices.SortedFunc(maps.Values(w.producers), func(a, b AffectedProducer) int {
		return cmp.Or(cmp.Compare(b.LastMs, a.LastMs), cmp.Compare(a.ID, b.ID))
	})
}
