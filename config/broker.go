package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ValidateBrokerName checks the name of a BROKER resource, which is either a broker ID or empty for the cluster-wide default. Apache Kafka's
// controller checks nothing else about broker configs (ControllerConfigurationValidator). Brokers validate the values before they forward a request.
func ValidateBrokerName(name string) error {
	if name == "" {
		return nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return &Error{Kind: InvalidRequest, Text: "Unable to parse broker name as a base 10 number."}
	}
	if id < 0 {
		return &Error{Kind: InvalidRequest, Text: "Invalid negative broker ID."}
	}
	return nil
}

// clusterListenerKeys lists the per-listener configs that can be set cluster-wide.
var clusterListenerKeys = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

// storeKeys lists the keystore and truststore configs, which can be updated dynamically only with a listener prefix
// (DynamicBrokerConfig.DYNAMIC_SECURITY_CONFIGS).
var storeKeys = []string{
	"ssl.truststore.location", "ssl.keystore.location", "ssl.truststore.type", "ssl.keystore.key", "ssl.key.password",
	"ssl.keystore.type", "ssl.keystore.certificate.chain", "ssl.keystore.password", "ssl.truststore.password", "ssl.truststore.certificates",
}

// ValidateBroker checks per-broker (ScopeBroker) or cluster-wide (ScopeCluster) dynamic configs the way a broker does
// (DynamicBrokerConfig.validateConfigs). It allows unknown names because they may belong to a plugin.
func ValidateBroker(scope Scope, configs map[string]string) error {
	names := slices.Sorted(maps.Keys(configs))
	if err := reject(names, isStaticOnly, "Cannot update these configs dynamically"); err != nil {
		return err
	}
	store := func(name string) bool { return slices.Contains(storeKeys, name) }
	if err := reject(names, store, "These security configs can be dynamically updated only per-listener using the listener prefix"); err != nil {
		return err
	}
	for _, name := range names {
		k, ok := Lookup(ScopeBroker|ScopeCluster, name)
		if !ok {
			continue
		}
		if _, err := k.Parse(configs[name]); err != nil {
			return err
		}
	}
	if scope == ScopeBroker {
		return reject(names, isClusterOnly, "Cannot update these configs for a single broker, set them as cluster-wide defaults")
	}
	return reject(names, isPerBrokerOnly, "Cannot update these configs at default cluster level, broker id must be specified")
}

// isStaticOnly reports whether a config is read only at startup. This includes super.users and allow.everyone.if.no.acl.found. Apache Kafka's brokers
// accept dynamic updates of these two as plugin configs, but the updates have no effect.
func isStaticOnly(name string) bool {
	k := nodeIndex[name]
	_, gone := Removed(name)
	return k != nil && k.Scopes == ScopeNode && !gone
}

// isPerBrokerOnly reports whether a config can be set for a single broker but not cluster-wide.
func isPerBrokerOnly(name string) bool {
	if base := baseName(name); base != name {
		return !slices.Contains(clusterListenerKeys, base)
	}
	k := nodeIndex[name]
	return k != nil && k.Scopes&ScopeBroker != 0 && k.Scopes&ScopeCluster == 0
}

func reject(names []string, bad func(string) bool, text string) error {
	var found []string
	for _, name := range names {
		if bad(name) {
			found = append(found, name)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return invalid("%s: [%s]", text, strings.Join(found, ", "))
}
