package broker

import (
	"slices"

	"kvorum/broker/group"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/vfs"
	"kvorum/listener"
)

// applyDynamicConfigs passes the dynamic broker configs to the components that use them (the reconfigurables of DynamicBrokerConfig). It does not
// handle topic defaults, min.insync.replicas or throttles, because partitions read those from each image.
func (b *Broker) applyDynamicConfigs(layers *config.Layers) {
	running := layers.Running()
	b.dirs.Tune(tuning(running))
	b.replicas.SetFetchers(running.Fetchers)
	b.groups.Configure(func(c *group.Config) {
		c.Consumer.AssignmentMs, c.Streams.AssignmentMs = int32(running.AssignmentInterval.Milliseconds()), int32(running.StreamsInterval.Milliseconds())
		c.Share.AssignmentMs = int32(running.ShareInterval.Milliseconds())
	})
	b.slots.SetMax(running.MaxConnections)
	b.slots.SetPerIP(running.MaxPerIP)
	b.slots.SetRate(running.ConnectionRate)
	b.hosts.update(running.Hosts)
	for i, l := range b.listeners {
		l.SetLimits(b.limits(layers, b.cfg.Node.Broker.Listeners[i].Name))
	}
	if err := b.reloadListenerSecurity(layers); err != nil {
		b.logger.Error("cannot apply listener security configs, keeping the previous settings", "error", err)
	}
	b.logger.Info("applied dynamic broker configs", "fetchers", running.Fetchers, "cleaner_threads", running.Cleaner.Threads,
		"recovery_threads", running.RecoveryThreads, "max_connections", running.MaxConnections)
}

// logConfigNotices logs the dynamic configs that override listener settings in server.properties, and the dynamic configs that have no effect. It
// logs each list only if it changed.
func (b *Broker) logConfigNotices(before, now *config.Layers) {
	if set := now.EntranceKeys(); len(set) > 0 && !now.SameEntrances(*before) {
		b.logger.Info("dynamic configs override the listener certificates and SASL settings in server.properties", "keys", set)
	}
	if ineffective := now.WithoutEffect(); len(ineffective) > 0 && !slices.Equal(ineffective, before.WithoutEffect()) {
		b.logger.Warn("dynamic configs are stored and displayed but have no effect on kvorum brokers", "keys", ineffective)
	}
}

func tuning(r config.Running) storage.Tuning {
	return storage.Tuning{
		RecoveryThreads: r.RecoveryThreads, ProducerExpirationMs: r.ProducerExpiration.Milliseconds(), Cleaner: storage.CleanerOptions(r.Cleaner),
	}
}

// limits returns the connection limits of one listener. The connection count is capped at listener.ConnectionLimit regardless of the configs.
func (b *Broker) limits(layers *config.Layers, name string) listener.Limits {
	own := b.cfg.Node.Broker
	l := layers.Limits(name)
	limit := listener.ConnectionLimit(vfs.DescriptorLimit(), len(own.Listeners))
	return listener.Limits{MaxConnections: min(l.Max, limit), MaxConnectionRate: l.Rate}
}
