package config

import "kvorum/config/configdef"

// Scope is the set of levels at which a config can be set.
type Scope uint8

// The scopes. ScopeCluster and ScopeBroker are the two kinds of BROKER resource in AlterConfigs: the cluster-wide default, which has an empty name,
// and a single broker.
const (
	ScopeNode Scope = 1 << iota // server.properties
	ScopeCluster
	ScopeBroker
	ScopeTopic
	ScopeClientMetrics
	ScopeGroup
)

// Scopes of the server.properties configs that can be updated dynamically, named after Apache Kafka's update modes.
const (
	clusterWide = ScopeNode | ScopeCluster | ScopeBroker
	perBroker   = ScopeNode | ScopeBroker
)

// Effect describes how kvorum treats a config. For a server.properties config it distinguishes controllers from brokers. For a dynamic config it
// refers to the nodes that the config applies to.
type Effect uint8

const (
	// OnController means that the config is supported and that controllers apply it too.
	OnController Effect = iota
	// OnBroker means that the config is supported and applies only to brokers. As in Apache Kafka, a controller validates the value but does not use it.
	OnBroker
	// Ignored means that the config is validated and then ignored. It tunes something that kvorum does not have (such as thread pools) or neither
	// serves nor advertises (such as client metrics push), so ignoring it breaks no guarantee.
	Ignored
	// RejectedOnBroker means OnBroker on a controller and Rejected on a broker.
	RejectedOnBroker
	// Rejected means that the config enables something that this release does not support, and that ignoring it would weaken security or durability,
	// or change results. Any value other than the default is a startup error.
	Rejected
)

// String returns the status shown in the configuration reference: supported, ignored or rejected.
func (e Effect) String() string {
	return [...]string{OnController: "supported", OnBroker: "supported", Ignored: "ignored", RejectedOnBroker: "rejected", Rejected: "rejected"}[e]
}

// Default is a config's default value. The zero Default means no value (null).
type Default struct {
	Text string
	kind defaultKind
}

type defaultKind uint8

const (
	defaultNull defaultKind = iota
	defaultText
	defaultRequired
)

var (
	unset    = Default{}
	required = Default{kind: defaultRequired}
)

func is(text string) Default { return Default{Text: text, kind: defaultText} }

// Set reports whether there is a default value.
func (d Default) Set() bool { return d.kind == defaultText }

// Required reports whether the config must be set.
func (d Default) Required() bool { return d.kind == defaultRequired }

// Fallback is a node config that supplies the value of an unset topic or group config. Unit is the factor that converts its value to the unit of that
// config (60000 for minutes to milliseconds), or 0 for no conversion.
type Fallback struct {
	Name string
	Unit int64
}

func nodeKey(names ...string) []Fallback {
	fallback := make([]Fallback, len(names))
	for i, name := range names {
		fallback[i].Name = name
	}
	return fallback
}

// Key is the definition of one config in the registry. It must not be modified.
type Key struct {
	Name      string
	Type      Type
	Default   Default
	Valid     Validator  // nil allows every value of the type
	Fallback  []Fallback // the first one that is set wins (ServerTopicConfigSynonyms)
	Scopes    Scope      // zero means the scope of the table
	Effect    Effect
	Instead   string // the configs to use instead of a rejected or ignored one
	Internal  bool   // internal in Apache Kafka; listed by DescribeConfigs only if set
	OnlyIfSet bool   // listed by DescribeConfigs only if set, because Apache Kafka does not have it
	Doc       string
}

// table assigns scope to the keys that do not specify their own, and returns keys.
func table(scope Scope, keys []Key) []Key {
	for i := range keys {
		if keys[i].Scopes == 0 {
			keys[i].Scopes = scope
		}
	}
	return keys
}

// Sensitive reports whether the value must never be shown.
func (k *Key) Sensitive() bool { return k.Type == Password }

// Description returns the documentation of the config, with a note if kvorum ignores it.
func (k *Key) Description() string {
	if k.Effect == Ignored {
		return k.Doc + " Ignored by kvorum."
	}
	return k.Doc
}

// Parse parses text as a value of k and checks its range. The error has the text of Apache Kafka's ConfigException.
func (k *Key) Parse(text string) (Value, error) {
	return configdef.Parse(k.Name, k.Type, k.Valid, text)
}
