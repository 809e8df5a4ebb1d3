package cutover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvorum/internal/kafka"
)

// AffectedProducer is a transactional producer whose last transactions a failover may have committed in some partitions only. Each partition is mirrored on
// its own, so no transaction is known to be complete.
type AffectedProducer struct {
	ID kafka.ProducerID `json:"producer_id"`
	// LastMs is the latest timestamp of its markers, or -1 if the failover has aborted its transaction in every partition that knows it.
	LastMs int64    `json:"last_marker_ms"`
	Topics []string `json:"topics"`
}

// listAffectedProducers sets r.AffectedProducers from the stop points.
func (r *Result) listAffectedProducers() {
	byID, incomplete := map[kafka.ProducerID]AffectedProducer{}, 0
	add := func(id kafka.ProducerID, lastMs int64, topic string) {
		p := byID[id]
		if p.Topics == nil {
			p = AffectedProducer{ID: id, LastMs: -1}
		}
		if !slices.Contains(p.Topics, topic) {
			p.Topics = append(p.Topics, topic)
		}
		p.LastMs = max(p.LastMs, lastMs)
		byID[id] = p
	}
	for _, p := range r.Partitions {
		if p.Stop == nil || !p.Failover {
			continue
		}
		for _, t := range p.Stop.Aborted {
			add(t.ProducerID, -1, p.Topic)
		}
		for _, producer := range p.Stop.Producers {
			add(producer.ID, producer.LastMs, p.Topic)
		}
		if p.Stop.AbortedCount > len(p.Stop.Aborted) || p.Stop.ProducerCount > len(p.Stop.Producers) {
			incomplete++
		}
	}
	r.AffectedProducers = slices.SortedFunc(maps.Values(byID), func(a, b AffectedProducer) int { return cmp.Compare(a.ID, b.ID) })
	if incomplete > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the list of affected producers has only the latest ones of %d partitions", incomplete))
	}
}
