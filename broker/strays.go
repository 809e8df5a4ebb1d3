package broker

import (
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/deletion"
	"kvorum/broker/strays"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
)

// newStrayCollector creates the component that removes the logs that became obsolete while this broker was down.
func (b *Broker) newStrayCollector() *strays.Collector {
	history := strays.History{Log: b.cfg.MetadataLog, SnapshotDir: filepath.Join(b.cfg.Node.MetadataLogDir, nodedir.MetadataDir)}
	if b.fetcher != nil {
		history.Log = b.fetcher.Log()
	}
	return strays.New(strays.Config{
		Self: kafka.BrokerID(b.cfg.Node.ID), Dirs: b.dirs, RestoreWindow: b.restoreWindow, Image: b.visible.Load,
		WithImage: func(use func(*image.Image)) {
			b.publisher.applyMu.Lock()
			defer b.publisher.applyMu.Unlock()
			use(b.visible.Load())
		},
		Confirm: b.confirmMetadata, SetAside: b.replicas.TruncationGuard().Store, Erased: b.erased,
		Retention: func(topic string) deletion.Policy { return b.replicas.TopicConfig(topic).Retention() },
		History:   history, Dial: b.toBrokersAs("strays"), HighWatermarks: b.endOffsets.EndOffsets, Logger: b.logger.With("component", "strays"),
	})
}

// erased returns the proof of the DeleteRecords requests that this broker's replica has applied, or the zero proof if the broker has no open replica.
func (b *Broker) erased(name kafka.TopicPartition, id kafka.TopicID) deletion.Proof {
	if p, err := b.replicas.Lookup(name); err == nil {
		if l := p.Log(); l != nil && l.TopicID() == id {
			return l.Deletions().Note().Erased
		}
	}
	return deletion.Proof{}
}

type strayUsage struct{ logs, bytes int64 }

var strayMetrics = []metric[strayUsage]{
	gauge("kvorum_stray_logs", "Partition directories that the broker keeps but does not serve.", func(u strayUsage) int64 { return u.logs }, "reason"),
	gauge("kvorum_stray_bytes", "Size of the records in stray logs.", func(u strayUsage) int64 { return u.bytes }, "reason"),
}

func (c collector) strays(out chan<- prometheus.Metric) {
	usage := map[deletion.StrayReason]strayUsage{deletion.StrayUnassigned: {}, deletion.StrayIncomplete: {}, deletion.StrayFuture: {}, deletion.StrayUnknown: {}}
	for _, a := range c.b.dirs.Strays.List() {
		u := usage[a.Stray.Reason]
		usage[a.Stray.Reason] = strayUsage{u.logs + 1, u.bytes + a.Bytes}
	}
	for reason, u := range usage {
		collect(out, strayMetrics, u, string(reason))
	}
}
