package storage

import (
	"math"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/config"
	"kvorum/internal/planted"
)

// LogConfig contains the topic configs that a log uses (Apache Kafka's LogConfig). Sizes are in bytes and times in milliseconds. It is passed by
// value.
type LogConfig struct {
	SegmentBytes       int64
	SegmentMs          int64
	SegmentJitterMs    int64
	IndexBytes         int64 // segment.index.bytes
	IndexIntervalBytes int64
	MaxMessageBytes    int64
	MaxRecordBytes     int64 // max.decompressed.message.bytes
	FlushMessages      int64
	FlushMs            int64

	RetentionBytes    int64 // -1: no limit
	RetentionMs       int64 // -1: no limit
	FileDeleteDelayMs int64

	// Held is true while retention and compaction are suspended, because the metadata was recovered from an old copy. Explicit requests still delete.
	Held bool
	// Defaults holds the broker's own retention defaults, and basis holds the ones that apply to the topic.
	Defaults, basis deletion.Defaults

	Compact, Delete        bool // cleanup.policy
	DeleteRetentionMs      int64
	MinCompactionLagMs     int64
	MaxCompactionLagMs     int64
	MinCleanableDirtyRatio float64

	// CompressionType is the codec of stored batches, or "producer" to keep the producer's codec. CompressionLevel comes from that codec's level config,
	// and is nil if the codec has no levels.
	CompressionType  string
	CompressionLevel *int

	LogAppendTime     bool // message.timestamp.type
	TimestampBeforeMs int64
	TimestampAfterMs  int64

	// Tiered is true if the log uses tiered storage. Log.Config reports false for an internal topic, regardless of its configs.
	Tiered bool
	// TieringUnavailable is true if the topic is tiered but this broker has tiered storage disabled. Package logdirs does not open such a log.
	TieringUnavailable bool
	DeleteOnDisable    bool // remote.log.delete.on.disable, if remote.storage.enable is false
	CopyDisabled       bool // remote.log.copy.disable
	// In the remaining fields, values that refer to other configs have been resolved, and a negative value means no limit.
	LocalRetentionMs, LocalRetentionBytes int64
	CopyLagMs, CopyLagBytes               int64
	MaxUncopiedMs                         int64 // kvorum.remote.copy.max.age.ms

	brokerTiers bool // the broker has tiered storage enabled
	tieringOff  bool // the topic explicitly sets remote.storage.enable=false
	// MayHaveDiscarded is true if the topic sets remote.log.delete.on.disable to any value.
	MayHaveDiscarded bool
}

// rollMs returns the maximum age of the active segment. The active segment is never compacted, so max.compaction.lag.ms limits its age just as
// segment.ms does (LogConfig.maxSegmentMs).
func (c LogConfig) rollMs() int64 {
	if c.Compact && c.MaxCompactionLagMs > 0 {
		return min(c.SegmentMs, c.MaxCompactionLagMs)
	}
	return c.SegmentMs
}

// NewLogConfig returns the effective log config of a topic.
func NewLogConfig(layers config.Layers, topic map[string]string) LogConfig {
	value := func(name string) config.Value { v, _ := layers.Topic(topic, name); return v }
	number := func(name string) int64 { return value(name).Int }
	c := LogConfig{
		SegmentBytes:       number("segment.bytes"),
		SegmentMs:          number("segment.ms"),
		SegmentJitterMs:    number("segment.jitter.ms"),
		IndexBytes:         number("segment.index.bytes"),
		IndexIntervalBytes: number("index.interval.bytes"),
		MaxMessageBytes:    number("max.message.bytes"),
		MaxRecordBytes:     number("max.decompressed.message.bytes"),
		FlushMessages:      number("flush.messages"),
		FlushMs:            number("flush.ms"),

		RetentionBytes:    number("retention.bytes"),
		RetentionMs:       number("retention.ms"),
		FileDeleteDelayMs: number("file.delete.delay.ms"),

		DeleteRetentionMs:      number("delete.retention.ms"),
		MinCompactionLagMs:     number("min.compaction.lag.ms"),
		MaxCompactionLagMs:     number("max.compaction.lag.ms"),
		MinCleanableDirtyRatio: value("min.cleanable.dirty.ratio").Real,

		CompressionType:   value("compression.type").Text,
		LogAppendTime:     value("message.timestamp.type").Text == "LogAppendTime",
		TimestampBeforeMs: number("message.timestamp.before.max.ms"),
		TimestampAfterMs:  number("message.timestamp.after.max.ms"),
	}
	for _, policy := range value("cleanup.policy").List {
		c.Compact = c.Compact || policy == "compact"
		c.Delete = c.Delete || policy == "delete"
	}
	c.resolveDefaults(layers, topic)
	support := config.CheckTopicSupport(topic)
	c.resolveTiering(layers, topic, support.Tiered)
	if c.TieringUnavailable || len(support.InvalidCleanup) > 0 {
		c.Compact, c.Delete = false, false
	}
	switch c.CompressionType {
	case "gzip", "lz4", "zstd":
		level := int(number("compression." + c.CompressionType + ".level"))
		c.CompressionLevel = &level
	}
	// Client test suites create small segments with this config, which has no minimum.
	if _, ok := topic["internal.segment.bytes"]; ok {
		c.SegmentBytes = number("internal.segment.bytes")
	}
	return c
}

// resolveDefaults finds the retention configs that come from this broker alone.
func (c *LogConfig) resolveDefaults(layers config.Layers, topic map[string]string) {
	own := layers
	own.Cluster = nil
	resolve := func(name string) (v config.Value, applies bool) {
		v, _ = own.Topic(nil, name)
		_, source := layers.Topic(topic, name)
		return v, source != config.FromTopic && source != config.FromCluster
	}
	c.basis = deletion.Defaults{Ms: deletion.Unlimited, Bytes: deletion.Unlimited}
	ms, applies := resolve("retention.ms")
	if c.Defaults.Ms = ms.Int; applies {
		c.basis.Ms = ms.Int
	}
	bytes, applies := resolve("retention.bytes")
	if c.Defaults.Bytes = bytes.Int; applies {
		c.basis.Bytes = bytes.Int
	}
	policy, applies := resolve("cleanup.policy")
	c.Defaults.Delete = slices.Contains(policy.List, "delete")
	c.basis.Delete = c.Defaults.Delete && applies
}

// Retention returns the retention policy of the whole log.
func (c LogConfig) Retention() deletion.Policy {
	if !c.Delete || c.Held && !planted.Is(planted.ExpireWhileHeld) {
		return deletion.Policy{Ms: deletion.Unlimited, Bytes: deletion.Unlimited}
	}
	return deletion.Policy{Ms: c.RetentionMs, Bytes: c.RetentionBytes, Basis: c.basis}
}

// Compacts reports whether the cleaner may compact the log.
func (c LogConfig) Compacts() bool {
	return c.Compact && (!c.Held || planted.Is(planted.CompactWhileHeld))
}

// FlushesByTime reports whether flush.ms is set.
func (c LogConfig) FlushesByTime() bool { return c.FlushMs < math.MaxInt64 }
