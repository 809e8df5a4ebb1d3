// Package settings carries configs over to the controllers of a migration. The source nodes are the brokers of a ZooKeeper cluster or the old controllers
// of a KRaft cluster. A plan generates the new controllers' config lines from what the source nodes report, and preflight and verify compare the running
// controllers with the same reports. The package performs no I/O.
//
//kvorum:pure
package settings

import (
	"maps"
	"slices"
	"strings"

	"kvorum/config"
)

// Migration is a set of migration kinds.
type Migration uint8

// The migration kinds.
const (
	FromZooKeeper Migration = 1 << iota
	FromKRaft
)

const (
	authorizer    = "authorizer.class.name"
	superUsers    = "super.users"
	allowEveryone = "allow.everyone.if.no.acl.found"
	tokenSecret   = "delegation.token.secret.key"
	encoderSecret = "password.encoder.secret"
	encoderCipher = "password.encoder.cipher.algorithm"
)

// setting is one value that the controllers inherit.
type setting struct {
	in Migration
	// fallback lists the configs that supply the value, in order of precedence, such as log.retention.ms and log.retention.hours.
	fallback []config.Fallback
	// defaultText is the value on a kvorum node that sets none of these configs, or the value in changedDefaults.
	defaultText string
}

// changedDefaults holds Apache Kafka's defaults for the configs whose absence means something safer in kvorum. Nodes of both kinds that do not set such a
// config count as having this value, so a plan carries over only an explicit value, and kvorum's default applies otherwise.
var changedDefaults = map[string]string{
	"default.replication.factor": "1", "min.insync.replicas": "1", "log.flush.interval.messages": "9223372036854775807",
}

// inherited holds the settings by the name of their first config.
var inherited = inheritedSettings()

func inheritedSettings() map[string]setting {
	all := map[string]setting{}
	add := func(in Migration, names ...string) {
		for _, name := range names {
			all[name] = setting{in, []config.Fallback{{Name: name}}, keyOf(name).Default.Text}
		}
	}
	add(FromZooKeeper|FromKRaft, "num.partitions", "default.replication.factor", "delete.topic.enable", "remote.log.storage.system.enable",
		"auto.leader.rebalance.enable", "leader.imbalance.check.interval.seconds", "controller.quota.window.num", "controller.quota.window.size.seconds",
		authorizer, superUsers, allowEveryone, tokenSecret, "delegation.token.max.lifetime.ms", "delegation.token.expiry.time.ms")
	add(FromZooKeeper, encoderSecret, encoderCipher)

	// ZooKeeper mode has no broker sessions, periodic unclean elections, dead-letter queues or group configs.
	add(FromKRaft, "broker.session.timeout.ms", "broker.heartbeat.interval.ms", "unclean.leader.election.interval.ms", "unclean.recovery.manager.enabled",
		"unclean.recovery.timeout.ms", "errors.deadletterqueue.auto.create.topics.enable", "errors.deadletterqueue.topic.name.prefix")
	for _, k := range config.Keys(config.ScopeNode) {
		if strings.HasPrefix(k.Name, "group.") && k.Effect == config.OnController { // These are the bounds of group configs.
			add(FromKRaft, k.Name)
		}
	}
	for _, k := range config.Keys(config.ScopeGroup) {
		if len(k.Fallback) > 0 && keyOf(k.Fallback[0].Name).Effect != config.Ignored {
			add(FromKRaft, k.Fallback[0].Name)
		}
	}

	// The controllers elect leaders according to some topic defaults. They also validate topics against all of them, and return them from CreateTopics.
	for _, k := range config.Keys(config.ScopeTopic) {
		if len(k.Fallback) > 0 && !strings.HasPrefix(k.Name, "kvorum.") {
			value, _ := config.Layers{}.Topic(nil, k.Name)
			all[k.Fallback[0].Name] = setting{FromZooKeeper | FromKRaft, k.Fallback, value.String()}
		}
	}
	for name, text := range changedDefaults {
		s := all[name]
		s.defaultText = text
		all[name] = s
	}
	return all
}

func keyOf(name string) *config.Key {
	k, known := config.Lookup(config.ScopeNode, name)
	if !known {
		panic("settings: unknown config " + name)
	}
	return k
}

// names returns the sorted names of the settings that the controllers inherit in m.
func (m Migration) names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(inherited)), func(name string) bool { return inherited[name].in&m == 0 })
}

// Setting returns the name of the inherited setting that a config controls, or "" if the controllers do not inherit the config in m.
func (m Migration) Setting(key string) string {
	for name, s := range inherited {
		if s.in&m != 0 && slices.ContainsFunc(s.fallback, func(f config.Fallback) bool { return f.Name == key }) {
			return name
		}
	}
	return ""
}
