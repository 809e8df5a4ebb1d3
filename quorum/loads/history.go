package loads

import (
	"maps"
	"math"
	"sync"

	"kvorum/metadatalog/image"
	"kvorum/protocol/load"
)

// rateHistory remembers the rates of the partitions between collections. A broker's measurements are lost when its replica moves away or when it
// restarts. Without the history, a busy partition that has just moved would look idle, and the next plan would move another one to the same broker.
// It has at most one entry per partition, and is safe for concurrent use.
type rateHistory struct {
	mu    sync.Mutex
	rates map[load.Key]measurement
}

// measurement holds weighted sums of a partition's rates. weightMs is the sum of the weights, as in load.Replica.LeaderMs.
type measurement struct {
	produce, fetch, weightMs float64
	atMs                     int64
}

func (m *measurement) add(r load.Replica) {
	weight := float64(r.LeaderMs)
	m.produce, m.fetch, m.weightMs = m.produce+weight*float64(r.ProduceRate), m.fetch+weight*float64(r.FetchRate), m.weightMs+weight
}

// complete adds the lost measurements to the partitions that q selects in s, and remembers the result.
func (h *rateHistory) complete(s load.Snapshot, im *image.Image, q load.Query, nowMs int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rates == nil {
		h.rates = map[load.Key]measurement{}
	}
	if q.All {
		maps.DeleteFunc(h.rates, func(key load.Key, _ measurement) bool { return im.Partition(key.Topic, key.Partition) == nil })
		for topic := range im.Topics() {
			for id, p := range topic.Partitions() {
				h.completePartition(s, load.Key{Topic: topic.ID, Partition: id}, p, nowMs)
			}
		}
		return
	}
	for _, key := range q.Partitions {
		if p := im.Partition(key.Topic, key.Partition); p != nil {
			h.completePartition(s, key, p, nowMs)
		}
	}
}

// completePartition compares the reported weight with what should remain of the remembered weight. The difference is lost, and is added to one of the
// reported replicas at the remembered rates. It shrinks as the new leader measures, so the new measurements take over.
func (h *rateHistory) completePartition(s load.Snapshot, key load.Key, p *image.Partition, nowMs int64) {
	var carrier map[load.Key]load.Replica
	total := measurement{atMs: nowMs}
	for _, id := range p.Replicas {
		if r, reported := s[id].Replicas[key]; reported {
			total.add(r)
			carrier = s[id].Replicas
		}
	}
	if carrier == nil {
		return
	}
	old := h.rates[key]
	if lostMs := old.weightMs*math.Exp(float64(min(old.atMs-nowMs, 0))/load.SmoothingMs) - total.weightMs; lostMs >= 1 {
		lost := load.Replica{LeaderMs: int64(lostMs), ProduceRate: int64(old.produce / old.weightMs), FetchRate: int64(old.fetch / old.weightMs)}
		total.add(lost)
		var merged measurement
		r := carrier[key]
		merged.add(r)
		merged.add(lost)
		r.LeaderMs, r.ProduceRate, r.FetchRate = int64(merged.weightMs), int64(merged.produce/merged.weightMs), int64(merged.fetch/merged.weightMs)
		carrier[key] = r
	}
	if total.produce+total.fetch > 0 {
		h.rates[key] = total
	} else {
		delete(h.rates, key)
	}
}
