package broker

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/background"
	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

func (b *Broker) newScheduler() *background.Scheduler {
	return background.New(background.Config{Clock: clock.System, Growth: map[backgroundcore.Kind]func() int64{
		backgroundcore.Upload: b.growthOf(func(p *replica.Partition, c storage.LogConfig) bool {
			_, leads := p.LeaderEpoch()
			return leads && c.Tiered
		}),
		backgroundcore.Compaction: b.growthOf(func(_ *replica.Partition, c storage.LogConfig) bool { return c.Compacts() }),
	}, NeedsSpace: func(maxPercent int) bool { return b.dirs.NeedsSpace(maxPercent) }}) // The directories are opened later.
}

func (b *Broker) tuneScheduler(layers *config.Layers) {
	b.scheduler.Tune(layers.Running().SchedulesBackgroundWork, layers.Balancer().DiskThresholdPercent)
}

// growthOf returns a function that reports how many bytes the selected logs have gained since its previous call. Polling costs appends nothing.
func (b *Broker) growthOf(selected func(*replica.Partition, storage.LogConfig) bool) func() int64 {
	var mu sync.Mutex
	var marks map[kafka.TopicPartition]storage.GrowthMark
	return func() (total int64) {
		mu.Lock()
		defer mu.Unlock()
		previous := marks
		marks = make(map[kafka.TopicPartition]storage.GrowthMark, len(previous))
		for _, p := range b.replicas.Hosted() {
			if l := p.Log(); l != nil && selected(p, l.Config()) {
				var bytes int64
				bytes, marks[p.Name()] = l.GrowthSince(previous[p.Name()])
				total += bytes
			}
		}
		return total
	}
}

var referenceLatencyMetric = gaugeFamily("kvorum_background_reference_latency_seconds", "99th percentile of produce latency without background work.")

var backgroundWorkMetrics = []metric[background.WorkStats]{
	gauge("kvorum_background_limit_bytes_per_second", "Throughput that the scheduler currently allows a kind of background work, or 0 if there is no limit.",
		func(s background.WorkStats) float64 { return s.BytesPerSecond }, "work"),
	secondsCounter("kvorum_background_delay_seconds_total", "Time for which the scheduler has delayed a kind of background work.",
		func(s background.WorkStats) time.Duration { return s.Delayed }, "work"),
}

func (c collector) background(out chan<- prometheus.Metric) {
	stats := c.b.scheduler.Stats()
	referenceLatencyMetric.emit(out, known(stats.Reference.Seconds(), stats.Reference > 0))
	for _, work := range stats.Work {
		collect(out, backgroundWorkMetrics, work, work.Kind.String())
	}
}
