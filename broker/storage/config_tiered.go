package storage

import (
	"kvorum/config"
	"kvorum/internal/kafka"
)

// sameAsRetention is the value of local.retention.ms and local.retention.bytes that refers to the limit of the whole log.
const sameAsRetention = -2

// resolveTiering sets the tiered storage configs. wanted is true if the topic has remote.storage.enable=true.
func (c *LogConfig) resolveTiering(layers config.Layers, topic map[string]string, wanted bool) {
	value := func(name string) config.Value { v, _ := layers.Topic(topic, name); return v }
	// A default cleanup policy of compact stops the tiering of a topic that still enables it. That must not delete its remote records.
	c.DeleteOnDisable, c.CopyDisabled = value("remote.log.delete.on.disable").Bool && !wanted, value("remote.log.copy.disable").Bool
	c.LocalRetentionMs, c.LocalRetentionBytes, c.CopyLagMs, c.CopyLagBytes, c.MaxUncopiedMs = -1, -1, -1, -1, -1
	_, c.MayHaveDiscarded = topic["remote.log.delete.on.disable"]
	c.brokerTiers = layers.RemoteStorageEnabled()
	if !wanted {
		_, c.tieringOff = topic["remote.storage.enable"]
		return
	}
	if !c.brokerTiers {
		c.TieringUnavailable = true
		return
	}
	c.Tiered, c.MaxUncopiedMs = !c.Compact, layers.Number("kvorum.remote.copy.max.age.ms")
	resolve := func(name string, reference, referred int64) int64 {
		if n := value(name).Int; n != reference {
			return n
		}
		return referred
	}
	c.LocalRetentionMs = resolve("local.retention.ms", sameAsRetention, c.RetentionMs)
	c.LocalRetentionBytes = resolve("local.retention.bytes", sameAsRetention, c.RetentionBytes)
	c.CopyLagMs = resolve("remote.copy.lag.ms", -1, c.LocalRetentionMs)
	c.CopyLagBytes = resolve("remote.copy.lag.bytes", -1, c.LocalRetentionBytes)
}

// canTier reports whether a topic may use tiered storage.
func canTier(topic string) bool {
	return !kafka.InternalTopic(topic) && topic != kafka.RemoteMetadataTopic
}

// EnablesTiering reports whether the topic is tiered, whether or not this broker can reach remote storage.
func (c LogConfig) EnablesTiering() bool { return c.Tiered || c.TieringUnavailable }

// DisablesTiering reports whether the topic's configs explicitly disable tiered storage, which deletes the remote records.
func (c LogConfig) DisablesTiering() bool { return c.DeleteOnDisable || c.tieringOff }

// localLimits returns the retention limits of the local segments of a tiered log. A negative value means no limit.
func (c LogConfig) localLimits() (ms, bytes int64) {
	switch {
	case !c.CopyDisabled:
		return c.LocalRetentionMs, c.LocalRetentionBytes
	case c.Delete && !c.Held:
		return c.RetentionMs, c.RetentionBytes
	}
	return -1, -1
}
