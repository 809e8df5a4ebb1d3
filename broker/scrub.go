package broker

import (
	"kvorum/broker/scrub"
	"kvorum/config"
	"kvorum/internal/kafka"
)

func (b *Broker) newScrubber() *scrub.Scrubber {
	return scrub.New(scrub.Config{
		Self: kafka.BrokerID(b.cfg.Node.ID), Dirs: b.dirs, Replicas: b.replicas, Image: b.visible.Load, Dial: b.toBrokersAs("scrub"), Scheduler: b.scheduler,
		IntervalMs:    func() int64 { return b.layers.Load().Scrub().IntervalMs },
		Limit:         func() config.Scrub { return b.layers.Load().Scrub() },
		BeforeSave:    func() { b.Problems() },
		CheckMetadata: b.cfg.CheckMetadata, Logger: b.logger.With("component", "scrub"),
	})
}

var scrubMetrics = []metric[scrub.Stats]{
	counter("kvorum_scrub_read_bytes_total", "Bytes of log segments that the scrubber has read.", func(s scrub.Stats) int64 { return s.BytesRead }),
	gauge("kvorum_scrub_oldest_unscrubbed_seconds", "Longest time for which a replica has not been scrubbed.",
		func(s scrub.Stats) float64 { return float64(s.UnscrubbedMs) / 1000 }),
	gauge("kvorum_scrub_interval_seconds", "Configured time between two scrubs of a replica, or 0 if background scrubbing is disabled.",
		func(s scrub.Stats) float64 { return float64(s.IntervalMs) / 1000 }),
	gauge("kvorum_scrub_mismatched_replicas", "Replicas that differ from another in-sync replica although their checksums are valid.",
		func(s scrub.Stats) int { return s.Mismatched }),
}
