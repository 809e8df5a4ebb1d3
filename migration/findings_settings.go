package migration

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/migration/settings"
)

// CompareSettings returns the findings about the configs that the controllers inherit from source. controllers is empty if they are not running yet.
func CompareSettings(source settings.Source, controllers []settings.Node) []Finding {
	out := []Finding{}
	for _, f := range source.Check(controllers) {
		severity := Note
		if f.Blocks {
			severity = Blocker
		}
		out = append(out, Finding{f.Check, severity, f.Text, f.Do})
	}
	return out
}

// SettingsSource returns the settings of the brokers that responded.
func (a *ClusterFacts) SettingsSource() settings.Source {
	source := settings.Source{Migration: settings.FromZooKeeper}
	for i := range a.Brokers {
		if b := &a.Brokers[i]; b.Err == nil {
			source.Nodes = append(source.Nodes, b.Settings)
		}
	}
	return source
}

// VerifySettings reports the broker configs that the controllers do not or cannot apply, and the brokers whose configs are unknown.
func (a *ClusterFacts) VerifySettings(controllers []settings.Node) []Finding {
	out := append(CompareSettings(a.SettingsSource(), controllers), checkControllerPlugins(a)...)
	for i := range a.Brokers {
		if b := &a.Brokers[i]; b.Err != nil {
			check := fmt.Sprint("settings-broker:", b.ID) // Accepting a removed broker must not excuse any other node.
			out = append(out, Finding{check, Blocker, fmt.Sprintf("cannot read the configs of broker %d: %v", b.ID, b.Err),
				"start the broker, and check that the principal has DESCRIBE_CONFIGS on the cluster; if the broker has been removed permanently, pass --allow " +
					check})
		}
	}
	return out
}

// checkSettings is like VerifySettings for a plan, in which checkRegistrations reports the brokers that did not respond.
func checkSettings(f *Facts) []Finding {
	var controllers []settings.Node
	if f.Controllers != nil {
		controllers = f.Controllers.Settings
	}
	return slices.Concat(CompareSettings(f.SettingsSource(), controllers), checkControllerPlugins(&f.ClusterFacts), []Finding{{"behavior", Note,
		"leader.imbalance.per.broker.percentage no longer applies: with auto.leader.rebalance.enable, any imbalance triggers a preferred leader election. " +
			"The controllers' broker.session.timeout.ms replaces the brokers' zookeeper.session.timeout.ms", ""}}, f.ControllerBehavior())
}

// checkControllerPlugins reports the plugins that brokers in ZooKeeper mode apply to requests that the controllers handle afterward.
// checkBrokerConfigs reports the policies, and checkAuthorizer reports the authorizer.
func checkControllerPlugins(a *ClusterFacts) []Finding {
	return a.configFindings(func(b *BrokerFacts) (keys []string) {
		for key, value := range b.Configs {
			if !strings.HasSuffix(key, "principal.builder.class") && key != "client.quota.callback.class" || value == "" {
				continue
			}
			if _, err := config.CheckBrokerLine(config.Property{Name: key, Value: value}); err != nil {
				keys = append(keys, key)
			}
		}
		return keys
	}, Finding{"controller-plugin", Blocker, "kvorum controllers cannot load this class, so they read forwarded principals only in the default format " +
		"and apply only the stored controller mutation quotas", "remove the plugin, or accept the difference with --allow controller-plugin"})
}

// ControllerBehavior returns the notes about behavior that changes with kvorum controllers although they inherit every config.
func (a *ClusterFacts) ControllerBehavior() []Finding {
	out := []Finding{{"behavior", Note, "kvorum controllers can fence a crashed or hung broker before its session expires, and can elect the kvorum broker " +
		"with the most complete log if a partition has no in-sync or eligible replica left",
		"to keep Apache Kafka's behavior, set kvorum.broker.fence.on.death=false, kvorum.broker.hang.timeout.ms=0 and unclean.recovery.manager.enabled=false"},
		{"default-replication", Note, "with kvorum controllers, a new topic gets replication factor 3 and min.insync.replicas=2 unless a config or the " +
			"request specifies otherwise. With fewer than three brokers, it gets one replica per broker and grows as brokers join. Existing topics keep their values",
			"to keep Apache Kafka's defaults, set default.replication.factor=1 and min.insync.replicas=1 on the controllers"},
		{"default-durability", Note, "kvorum brokers flush records to disk before they acknowledge them, unless a flush config is set. A new kvorum node " +
			"fails to start without log.dirs, which has no default in /tmp",
			"set log.dirs on every node; to keep Apache Kafka's flushing, set kvorum.log.flush.before.ack=false on the brokers"}}
	if slices.ContainsFunc(a.Brokers, func(b BrokerFacts) bool { return b.config("log.message.format.version") != "" }) { // Kafka 4 lacks this config.
		out = append(out, Finding{"behavior", Note, "kvorum controllers validate new topic configs as Kafka 4 does: they reject a segment.bytes below 1 MiB, " +
			"message.format.version, message.downconversion.enable and message.timestamp.difference.max.ms. Existing values are retained, but kvorum " +
			"brokers ignore them", "remove these configs from the applications and scripts that create topics"})
	}
	return out
}

// equivalentDefaults lists the configs whose defaults in Apache Kafka and in kvorum are written differently, but mean the same.
var equivalentDefaults = []string{
	protocolMap, "broker.id", "group.consumer.assignors", "remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size",
}

// explainedDefaults lists the configs whose defaults have their own notes in ControllerBehavior.
var explainedDefaults = []string{"default.replication.factor", "offsets.topic.replication.factor", "log.flush.interval.messages"}

// checkDefaults reports the configs that no file mentions, but whose values change when a broker switches to kvorum.
func checkDefaults(a *ClusterFacts) []Finding {
	changes := map[string]bool{}
	for i := range a.Brokers {
		b := &a.Brokers[i]
		for key, value := range b.Configs {
			_, static := b.Static[key]
			_, dynamic := b.Dynamic[key]
			k, known := config.Lookup(config.ScopeNode, key)
			if static || dynamic || !known || value == "" || k.Default.Text == "" || k.Effect == config.Ignored || slices.Contains(equivalentDefaults, key) {
				continue
			}
			if !config.SameValue(config.ScopeNode, key, value, k.Default.Text) && !slices.Contains(explainedDefaults, key) {
				changes[fmt.Sprintf("%s from %s to %s", key, value, k.Default.Text)] = true
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return []Finding{{"kvorum-default", Note, "these defaults change on kvorum brokers: " + strings.Join(slices.Sorted(maps.Keys(changes)), "; "),
		"to keep a value, set it in the broker's config file before the switch to kvorum"}}
}
