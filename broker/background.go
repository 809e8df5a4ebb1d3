package broker

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/background"
	"kvorum/config"
	"kvorum/internal/clock"
)

func (b *Broker) newScheduler() *background.Scheduler {
	needsSpace := func(maxPercent int) bool { return b.dirs.NeedsSpace(maxPercent) } // The directories are opened later.
	return background.New(background.Config{Clock: clock.System, NeedsSpace: needsSpace})
}

func (b *Broker) tuneScheduler(layers *config.Layers) {
	b.scheduler.Tune(layers.Running().SchedulesBackgroundWork, layers.Balancer().DiskThresholdPercent)
}

var referenceLatencyMetric = gaugeFamily("kvorum_background_reference_latency_seconds", "99th percentile of produce latency without background work.")

var backgroundWorkMetrics = []metric[background.WorkStats]{
	gauge("kvorum_background_limit_bytes_per_second", "Throughput to which pauses currently hold a kind of background work, or 0 if it does not pause.",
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
