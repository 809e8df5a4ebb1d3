package storage

import (
	"kvorum/broker/remote/core"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// sameAsRetention is the value of local.retention.ms and local.retention.bytes that refers to the limit of the whole log.
const sameAsRetention = -2

// resolveTiering sets the tiered storage configs. wanted is true if the topic has remote.storage.enable=true.
func (c *LogConfig) resolveTiering(layers config.Layers, topic map[string]string, wanted bool) {
	value := func(name string) config.Value { v, _ := layers.Topic(topic, name); return v }
	// A default cleanup policy of compact stops the tiering of a topic that still enables it. That must not delete its remote records.
	c.DeleteOnDisable, c.CopyDisabled = value("remote.log.delete.on.disable").Bool && !wanted, value("remote.log.copy.disable").Bool
	c.LocalRetentionMs, c.LocalRetentionBytes, c.CopyLagMs, c.CopyLagBytes, c.MaxUncopiedMs = -1, -1, -1, -1, -1
	_, c.mayHaveDiscarded = topic["remote.log.delete.on.disable"]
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

// usesRemote reports whether the topic is tiered, whether or not this broker can reach remote storage.
func (c *LogConfig) usesRemote() bool { return c.Tiered || c.TieringUnavailable }

// DisablesTiering reports whether the topic's configs explicitly disable tiered storage, which deletes the remote records.
func (c LogConfig) DisablesTiering() bool { return c.DeleteOnDisable || c.tieringOff }

// RemotePolicy returns the configs by which the leader copies and expires remote segments. Nothing expires while the log is held.
func (c LogConfig) RemotePolicy() core.Policy {
	p := core.Policy{RetentionMs: -1, RetentionBytes: -1, CopyLagMs: c.CopyLagMs, CopyLagBytes: c.CopyLagBytes, CopyDisabled: c.CopyDisabled}
	p.NeverDiscarded = !c.mayHaveDiscarded && !c.Held
	if c.Delete && (!c.Held || planted.Is(planted.ExpireRemoteWhileHeld)) {
		p.RetentionMs, p.RetentionBytes = c.RetentionMs, c.RetentionBytes
	}
	return p
}

// RemoteMode returns what happens to the remote segments. A held log postpones their deletion, because the config that disables tiering may be outdated.
func (c LogConfig) RemoteMode() core.Mode {
	switch {
	case c.Tiered:
		return core.Tiered
	case c.DeleteOnDisable && !c.Held:
		return core.Discarding
	}
	return core.Untiered
}

// localLimits returns the retention limits of the local segments of a tiered log. A negative value means no limit.
func (c LogConfig) localLimits() (ms, bytes int64) {
	if c.CopyDisabled {
		p := c.RemotePolicy()
		return p.RetentionMs, p.RetentionBytes
	}
	return c.LocalRetentionMs, c.LocalRetentionBytes
}
