package config

import (
	"slices"
	"strings"
)

// nodeTables holds the server.properties configs, grouped by subject.
var nodeTables = [][]Key{
	identityKeys, kvorumKeys, metricsKeys, auditKeys, networkKeys, metadataKeys, logKeys,
	authorizerKeys, tokenKeys, saslKeys, oauthKeys, tlsKeys,
	replicaKeys, coordinatorKeys, quotaKeys, remoteKeys, zookeeperKeys,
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

// nearest returns the entry of names with the smallest edit distance from name. ok is false if no entry is close enough to be a plausible suggestion.
func nearest(name string, names []string) (best string, ok bool) {
	const longest = 256 // a longer name is not a typo
	if len(name) > longest {
		return "", false
	}
	distance := 2 + len(name)/4
	for _, candidate := range names {
		if d := editDistance(name, candidate, distance); d < distance {
			best, distance, ok = candidate, d, true
		}
	}
	return best, ok
}

// editDistance returns the Levenshtein distance between a and b. It may stop early and return limit if the distance is at least limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, diagonal+1)
		}
		if slices.Min(row) >= limit {
			return limit
		}
	}
	return row[len(b)]
}
