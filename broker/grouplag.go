package broker

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/coordinator/group"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Consumer group lag is exported under the metric names of kafka_exporter. Each broker reports the groups that it coordinates, so every group appears
// once. Only a partition's leader knows its high watermark, so the broker sends one request to each other leader for all of that leader's partitions.
// The results are cached for lagAge, regardless of the number of scrapes.
const (
	lagAge = 10 * time.Second
	// maxLagOffsets limits the committed offsets that get their own series. Groups beyond the limit get only per-topic sums. A line is about 150 bytes,
	// so these series add at most 6 MB to a scrape.
	maxLagOffsets = 20_000
)

var (
	offsetMetric    = lagDesc("current_offset", "Committed offset of the group.", "topic", "partition")
	lagMetric       = lagDesc("lag", "Number of records between the committed offset and the high watermark.", "topic", "partition")
	offsetSumMetric = lagDesc("current_offset_sum", "Sum of the group's committed offsets for a topic.", "topic")
	lagSumMetric    = lagDesc("lag_sum", "Sum of the group's lag over the partitions of a topic.", "topic")
	membersMetric   = lagDesc("members", "Number of members in the group.")
)

func lagDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("kafka_consumergroup_"+name, help, append([]string{"consumergroup"}, labels...), nil)
}

// groupLags caches the latest committed offsets and high watermarks.
type groupLags struct {
	// leaders has its own connections, so that no offset commit waits for the large requests of a scrape.
	leaders *leaderQueries

	mu     sync.Mutex // held during a refresh, so that concurrent scrapes share its result
	at     time.Time
	groups []group.Summary
	ends   map[kafka.TopicPartition]kafka.Offset
}

// lags exports the lag metrics of at most limit groups.
func (b *Broker) lags(ctx context.Context, out chan<- prometheus.Metric, limit int) {
	if limit == 0 {
		return
	}
	l := &b.groupLags
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.at) >= lagAge {
		l.groups = b.groups.Summaries(ctx, limit)
		l.ends = b.logEnds(ctx, b.visible.Load(), l.groups)
		l.at = time.Now()
	}
	emitLags(l.groups, l.ends, func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, escaped(labels)...)
	})
}

// emitLags emits the metrics of each group. A partition with an unknown high watermark gets no lag metric, and its topic gets no sum of lags,
// because a partial sum would look like a group that is catching up.
func emitLags(groups []group.Summary, ends map[kafka.TopicPartition]kafka.Offset, emit func(*prometheus.Desc, float64, ...string)) {
	lines := 0
	for _, g := range groups {
		emit(membersMetric, float64(g.Members), g.ID)
		type sum struct {
			offset, lag kafka.Offset
			partial     bool
		}
		topics := map[string]sum{}
		lines += len(g.Offsets)
		for tp, offset := range g.Offsets {
			end, known := ends[tp]
			lag := max(0, end-offset)
			s := topics[tp.Topic]
			topics[tp.Topic] = sum{offset: s.offset + offset, lag: s.lag + lag, partial: s.partial || !known}
			if lines > maxLagOffsets {
				continue
			}
			partition := strconv.Itoa(int(tp.Partition))
			emit(offsetMetric, float64(offset), g.ID, tp.Topic, partition)
			if known {
				emit(lagMetric, float64(lag), g.ID, tp.Topic, partition)
			}
		}
		for topic, s := range topics {
			emit(offsetSumMetric, float64(s.offset), g.ID, topic)
			if !s.partial {
				emit(lagSumMetric, float64(s.lag), g.ID, topic)
			}
		}
	}
}

// logEnds returns the high watermarks of all partitions for which the groups have committed offsets.
func (b *Broker) logEnds(ctx context.Context, im *image.Image, groups []group.Summary) map[kafka.TopicPartition]kafka.Offset {
	queries := map[group.LeaderQuery]bool{}
	for _, g := range groups {
		for tp := range g.Offsets {
			if t := im.TopicByName(tp.Topic); t != nil && t.Partition(tp.Partition) != nil {
				queries[group.LeaderQuery{TopicPartition: tp, Leader: t.Partition(tp.Partition).Leader}] = true
			}
		}
	}
	ends := map[kafka.TopicPartition]kafka.Offset{}
	for q, found := range b.groupLags.leaders.HighWatermarks(ctx, slices.Collect(maps.Keys(queries))) {
		ends[q.TopicPartition] = found.Offset
	}
	return ends
}
