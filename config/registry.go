package config

import "strings"

// nodeTables holds the server.properties configs, grouped by subject.
var nodeTables = [][]Key{
	identityKeys, kvorumKeys, metricsKeys, telemetryKeys, auditKeys, networkKeys, metadataKeys, logKeys,
	authorizerKeys, tokenKeys, saslKeys, oauthKeys, tlsKeys,
	replicaKeys, coordinatorKeys, quotaKeys, remoteKeys, zookeeperKeys, balancerKeys,
}

// Indexes by config name. They are read-only after initialization.
var (
	nodeIndex          = index(nodeTables...)
	topicIndex         = index(topicKeys)
	groupIndex         = index(groupKeys)
	clientMetricsIndex = index(clientMetricsKeys)
)

func index(tables ...[]Key) map[string]*Key {
	m := make(map[string]*Key)
	for _, table := range tables {
		for i := range table {
			k := &table[i]
			if m[k.Name] != nil {
				panic("config: duplicate definition of " + k.Name)
			}
			m[k.Name] = k
		}
	}
	return m
}

// Lookup returns the named config and reports whether it exists in scope. For ScopeCluster and ScopeBroker, it ignores a listener.name.<listener>.
// prefix.
func Lookup(scope Scope, name string) (*Key, bool) {
	var k *Key
	switch scope {
	case ScopeTopic:
		k = topicIndex[name]
	case ScopeGroup:
		k = groupIndex[name]
	case ScopeClientMetrics:
		k = clientMetricsIndex[name]
	case ScopeNode:
		k = nodeIndex[name]
	default:
		k = nodeIndex[baseName(name)]
	}
	return k, k != nil && k.Scopes&scope != 0
}

// Keys returns the configs of a scope. Topic, group and client metrics configs are in Apache Kafka's order, and the others are grouped by subject.
// The caller owns the slice but must not modify the keys.
func Keys(scope Scope) []*Key {
	tables := nodeTables
	switch scope {
	case ScopeTopic:
		tables = [][]Key{topicKeys}
	case ScopeGroup:
		tables = [][]Key{groupKeys}
	case ScopeClientMetrics:
		tables = [][]Key{clientMetricsKeys}
	}
	var keys []*Key
	for _, table := range tables {
		for i := range table {
			if table[i].Scopes&scope != 0 {
				keys = append(keys, &table[i])
			}
		}
	}
	return keys
}

// IsList reports whether a config supports APPEND and SUBTRACT. It returns false for an unknown name.
func IsList(scope Scope, name string) bool {
	k, ok := Lookup(scope, name)
	if !ok && scope&(ScopeCluster|ScopeBroker) != 0 { // Apache Kafka looks up every broker config in AbstractKafkaConfig
		k = nodeIndex[baseName(name)]
	}
	return k != nil && k.Type == List
}

// IsSecret reports whether the value of a server.properties config must never be shown.
func IsSecret(name string) bool {
	k := nodeIndex[name]
	if base := baseName(name); k == nil && isListenerKey(base) {
		k = listenerKey(base)
	}
	return k != nil && k.Sensitive() || k == nil && isPluginSecret(name)
}

const listenerPrefix = "listener.name."

// baseName strips the listener.name.<listener>. prefix from name. A listener name contains no dots (DynamicBrokerConfig.LISTENER_CONFIG_REGEX).
func baseName(name string) string {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return name
	}
	if _, base, ok := strings.Cut(rest, "."); ok {
		return base
	}
	return name
}
