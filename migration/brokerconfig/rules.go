package brokerconfig

import (
	"slices"
	"strings"

	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/migration/settings"
)

// policies lists the configs for policy classes, which Apache Kafka controllers run in KRaft mode and kvorum controllers do not support.
var policies = []string{"create.topic.policy.class.name", "alter.config.policy.class.name"}

// onControllers reports whether the controllers apply a broker's config after a migration from ZooKeeper.
func onControllers(key string) bool { return settings.FromZooKeeper.Setting(key) != "" }

const (
	policyWhy     = "policies run on the controllers, and kvorum controllers do not support them: this policy would no longer validate topics and configs"
	controllerWhy = "after the migration the controllers apply this config; add the same line to their config files"
	noEffectWhy   = "has no effect on a kvorum broker"
	unknownWhy    = "not a Kafka config; kept because a plugin may read it"
	// A file does not show whether an address belongs to the broker's own cluster, so the operator must confirm that.
	metadataAddressWhy = "kvorum uses __remote_log_metadata only in its own cluster, so it would not find the remote segments if this config names another " +
		"cluster; if the config names this cluster, remove it"
)

// zooKeeper decides the action for a property in migration mode, which keeps almost all properties.
func (f *file) zooKeeper(n Note, p config.Property) Note {
	switch {
	case p.Name == "process.roles" || p.Name == "node.id":
		return n.dropped("applies only in KRaft mode")
	case p.Name == "inter.broker.protocol.version":
		v, err := image.ParseMetadataVersion(p.Value)
		switch {
		case err != nil:
			return n.refused(err.Error(), false)
		case v.Before(image.MV37IV0):
			return n.refused("migration requires version 3.7 or later, identical on every broker; set 3.9 and restart the brokers first", false)
		}
		n.Why = "must be the same on every broker, and determines the controllers' metadata.version"
	case p.Name == "broker.id.generation.enable" && p.Value == "true":
		n.Why = "has no effect when broker.id is set"
	case p.Name == authorizer:
		if p.Value != "" && !config.KeepsACLsInZooKeeper(p.Value) {
			return n.refused("this authorizer does not store its rules as ZooKeeper ACLs; check whether it works without ZooKeeper", true)
		}
	default:
		return controllerRules(n, p)
	}
	return n
}

// controllerRules decides the action for configs that also concern the controllers.
func controllerRules(n Note, p config.Property) Note {
	switch {
	case slices.Contains(policies, p.Name) && p.Value != "":
		return n.refused(policyWhy, true)
	case onControllers(p.Name):
		n.Why = controllerWhy
	case unknown(p.Name):
		n.Why = unknownWhy
	}
	return n
}

// unknown reports whether key is neither a current nor a removed Kafka config.
func unknown(key string) bool {
	if _, ok := config.Lookup(config.ScopeNode, key); ok {
		return false
	}
	if _, ok := config.Removed(key); ok || strings.HasPrefix(key, "listener.name.") {
		return false
	}
	return true
}

// zooKeeperOnly returns the reason that a ZooKeeper-mode config is dropped in KRaft mode, or "" for any other config.
func zooKeeperOnly(key string) string {
	switch {
	case strings.HasPrefix(key, "zookeeper."), key == "kvorum.zookeeper.digest.file":
		return "only brokers in ZooKeeper mode connect to ZooKeeper"
	case strings.HasPrefix(key, "password.encoder."):
		return "only used to encrypt passwords in ZooKeeper; passwords are now stored in the metadata log"
	}
	switch key {
	case "broker.id":
		return "replaced by node.id"
	case "broker.id.generation.enable", "reserved.broker.max.id":
		return "IDs are assigned manually with node.id"
	case "inter.broker.protocol.version":
		return "replaced by the cluster's metadata.version"
	case "control.plane.listener.name":
		return "brokers in KRaft mode fetch metadata changes from the controllers; see controller.listener.names"
	}
	return ""
}

// authorizedByACLs decides the action for an authorizer other than the KRaft StandardAuthorizer.
func authorizedByACLs(n Note, p config.Property) Note {
	if !config.KeepsACLsInZooKeeper(p.Value) {
		return n.refused("this authorizer does not store its rules as ZooKeeper ACLs; check whether it works without ZooKeeper", true)
	}
	n.Action, n.value, n.To, n.Why = Changed, config.StandardAuthorizer, config.StandardAuthorizer,
		"ACLs are now stored in the metadata log and modified by the controllers; also set this authorizer and super.users in the controllers' config files"
	return n
}

// apache decides the action for a property of an Apache Kafka broker in KRaft mode.
func apache(n Note, p config.Property) Note {
	if p.Name == authorizer && p.Value != "" && p.Value != config.StandardAuthorizer {
		return authorizedByACLs(n, p)
	}
	return controllerRules(n, p)
}

// kvorum decides the action for a property of a kvorum broker.
func kvorum(n Note, p config.Property, all map[string]string) Note {
	if config.IsRemoteMetadataAddress(all, p.Name) && mayTier(all) {
		return n.refused(metadataAddressWhy, true)
	}
	if standard, ok := config.PluginName(all, p.Name); ok {
		if effect, _ := config.CheckBrokerLine(config.Property{Name: standard}); !effect {
			n.Why = noEffectWhy
		}
		return n // the values of a tiered storage plugin are validated together with the whole file
	}
	if hint, ok := config.Removed(p.Name); ok {
		return n.dropped("removed in Kafka 4: " + hint)
	}
	if p.Name == authorizer && p.Value != "" && p.Value != config.StandardAuthorizer {
		return authorizedByACLs(n, p)
	}
	if slices.Contains(policies, p.Name) && p.Value != "" {
		return n.refused(policyWhy, true)
	}
	if config.HasPlaceholder(p.Value) && !unknown(p.Name) {
		return n // Result.validate checks the resolved value
	}
	if err := checkMappingRules(p); err != nil {
		return n.refused(err.Error(), false)
	}
	if custom := config.CustomAssignors(map[string]string{p.Name: p.Value}); len(custom) > 0 {
		return n.refused("kvorum cannot load the assignor "+custom[0].Value+", so assignments would change; list only built-in assignors", true)
	}
	effect, err := config.CheckBrokerLine(p)
	switch {
	case err != nil:
		return n.refused(err.Error(), true)
	case !effect:
		n.Why = noEffectWhy
	case onControllers(p.Name):
		n.Why = controllerWhy
	}
	return n
}

// mayTier reports whether a file enables tiered storage, or leaves that to a config provider.
func mayTier(all map[string]string) bool {
	return config.HasPlaceholder(all["remote.log.storage.system.enable"]) || config.Layers{Static: all}.RemoteStorageEnabled()
}
