package broker

import (
	"fmt"
	"maps"
	"slices"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/config"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/listener"
	"kvorum/metadatalog/balancerstate"
)

// applyDynamicConfigs passes the dynamic broker configs to the components that use them (the reconfigurables of DynamicBrokerConfig). It does not
// handle topic defaults, min.insync.replicas or throttles, because partitions read those from each image.
func (b *Broker) applyDynamicConfigs(layers *config.Layers) {
	running := layers.Running()
	b.dirs.Tune(tuning(running))
	b.replicas.Fetchers().Resize(running.Fetchers)
	b.tuneTiering(running)
	b.tuneScheduler(layers)
	b.groups.Configure(func(c *groupcore.Config) {
		c.Consumer.AssignmentMs, c.Streams.AssignmentMs = int32(running.AssignmentInterval.Milliseconds()), int32(running.StreamsInterval.Milliseconds())
		c.Share.AssignmentMs = int32(running.ShareInterval.Milliseconds())
		c.OffsetsRetentionMs = layers.OffsetsRetention().Milliseconds()
		c.Share.RestoreWindowMs = b.shareRestoreWindow().Milliseconds()
	})
	b.shareStates.SetRestoreWindow(b.shareRestoreWindow())
	b.slots.SetMax(running.MaxConnections)
	b.slots.SetPerIP(running.MaxPerIP)
	b.slots.SetRate(running.ConnectionRate)
	b.hosts.update(running.Hosts)
	for i, l := range b.listeners {
		l.SetLimits(b.limits(layers, b.cfg.Node.Broker.Listeners[i].Name))
	}
	ineffective := layers.WithoutEffect()
	if err := b.reloadListenerSecurity(layers); err != nil {
		ineffective = append(ineffective, layers.EntranceKeys()...)
		slices.Sort(ineffective)
		b.logger.Error("cannot apply listener security configs, keeping the previous settings", "error", err)
	}
	applied := func(configs map[string]string) []string {
		return slices.DeleteFunc(slices.Sorted(maps.Keys(configs)), func(name string) bool {
			_, found := slices.BinarySearch(ineffective, name)
			return found
		})
	}
	b.logger.Info("applied dynamic broker configs", "broker_keys", applied(layers.Broker), "cluster_keys", applied(layers.Cluster))
}

// onlyThrottleChanged reports whether applyDynamicConfigs has nothing to do, because only the replication throttle's rates differ. The balancer changes
// them for every move, and applying the other configs would read every keystore again. A dynamic listener config may have been set to the same value, which
// requests exactly that.
func onlyThrottleChanged(before, now *config.Layers) bool {
	others := func(configs map[string]string) map[string]string {
		configs = maps.Clone(configs)
		delete(configs, balancerstate.LeaderRate)
		delete(configs, balancerstate.FollowerRate)
		return configs
	}
	return !maps.Equal(before.Broker, now.Broker) && maps.Equal(others(before.Broker), others(now.Broker)) && maps.Equal(before.Cluster, now.Cluster) &&
		maps.Equal(before.Static, now.Static) && slices.Equal(before.Unresolved(), now.Unresolved()) && len(now.EntranceKeys()) == 0
}

// logConfigNotices logs the dynamic configs that override listener settings in server.properties, and the dynamic configs that have no effect. It
// logs each list only if it changed.
func (b *Broker) logConfigNotices(before, now *config.Layers) {
	if set := now.EntranceKeys(); len(set) > 0 && !now.SameEntrances(*before) {
		b.logger.Info("dynamic configs override the listener certificates and SASL settings in server.properties", "keys", set)
	}
	for _, u := range now.Unresolved() {
		if !slices.Contains(before.Unresolved(), u) {
			b.logger.Error("cannot resolve a dynamic config", "key", u.Name, "reason", u.Reason, "impact", u.Impact)
		}
	}
	if ineffective := now.WithoutEffect(); len(ineffective) > 0 && !slices.Equal(ineffective, before.WithoutEffect()) {
		b.logger.Warn("dynamic configs are stored and displayed but have no effect on kvorum brokers", "keys", ineffective)
	}
}

// configProblems reports the stored configs whose placeholders this broker cannot resolve.
func (b *Broker) configProblems() []problem.Problem {
	var all []problem.Problem
	for _, u := range b.layers.Load().Unresolved() {
		all = append(all, problem.Problem{
			Kind: problem.ConfigUnresolved, Impact: u.Impact,
			Summary: fmt.Sprintf("broker %d cannot resolve the dynamic config %s: %s", b.cfg.Node.ID, u.Name, u.Reason),
			Remedy:  "restore the config provider's value on that broker, which retries automatically; or delete the config",
		})
	}
	return all
}

func tuning(r config.Running) logdirs.Tuning {
	return logdirs.Tuning{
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
