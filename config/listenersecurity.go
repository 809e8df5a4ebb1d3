package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/config/configdef"
)

// ListenerSecurity holds the security configs that can change while a broker is running. They cover its own listeners and its connections to other nodes.
type ListenerSecurity struct {
	TLS map[string]*TLS // by listener name, for TLS listeners only
	// Passwords holds the passwords of SASL/PLAIN users by listener name.
	Passwords map[string]map[string]string
	Peers     map[string]map[string]string // same format as Node.Peers
}

// ListenerSecurity reads the listener security configs from the layers. This broker's dynamic per-listener configs override the static ones. The error
// describes invalid or conflicting configs and never contains a secret.
func (n *Node) ListenerSecurity(l Layers) (*ListenerSecurity, error) {
	p := &nodeParser{lines: map[string]int{}, layers: Layers{Static: maps.Clone(l.Static)}, jaasFile: n.jaasFile}
	maps.Copy(p.layers.Static, l.listenerSecurityConfigs())
	for name := range p.layers.Static {
		p.lines[name] = 0 // marks the config as set, with no line number for errors
	}
	out, next := &ListenerSecurity{TLS: map[string]*TLS{}, Passwords: map[string]map[string]string{}}, *n
	for i := range n.Broker.Listeners {
		own := &n.Broker.Listeners[i]
		if own.TLS != nil {
			out.TLS[own.Name] = p.tls(own)
			if l.storeUnresolved(listenerPrefix + strings.ToLower(own.Name) + "." + truststorePrefix) {
				out.TLS[own.Name].Trusted = Store{Disabled: true} // the static truststore may hold a CA that the operator has removed
			}
		}
		if own.SASL != nil && slices.Contains(own.SASL.Mechanisms, Plain) {
			out.Passwords[own.Name] = p.passwords(own.Name)
		}
	}
	p.peers(&next)
	out.Peers = next.Peers
	// An unresolved JAAS config can leave a listener without users. Layers.Unresolved reports that, and the other settings must still apply.
	p.errs = slices.DeleteFunc(p.errs, func(err error) bool {
		e, ok := errors.AsType[*NodeError](err)
		return ok && l.origins.broker[e.Key].err != nil
	})
	return out, p.failed()
}

// SameEntrances reports whether l and other have the same dynamic listener security configs.
func (l Layers) SameEntrances(other Layers) bool {
	return maps.Equal(l.listenerSecurityConfigs(), other.listenerSecurityConfigs())
}

// EntranceKeys returns the sorted names of this broker's dynamic listener security configs.
func (l Layers) EntranceKeys() []string { return slices.Sorted(maps.Keys(l.listenerSecurityConfigs())) }

// listenerSecurityConfigs returns this broker's dynamic listener security configs.
func (l Layers) listenerSecurityConfigs() map[string]string {
	out := map[string]string{}
	for name, value := range l.Broker {
		if l.isListenerSecurityConfig(name) && !l.storeUnresolved(name) {
			out[name] = value
		}
	}
	return out
}

// isListenerSecurityConfig reports whether name is a per-listener security config that a running broker applies. These are the keystore and
// truststore configs (DynamicBrokerConfig.DYNAMIC_SECURITY_CONFIGS) and the JAAS configs, which hold the PLAIN users and this node's own password.
// Apache Kafka's brokers also accept JAAS updates, but apply them only to new listeners. As in Apache Kafka, the controller listeners of a combined
// node cannot be reconfigured.
func (l Layers) isListenerSecurityConfig(name string) bool {
	base := baseName(name)
	if base == name || !slices.Contains(storeKeys, base) && mechanismKey(base) != jaasKey {
		return false
	}
	listener := strings.TrimSuffix(strings.TrimPrefix(name, listenerPrefix), "."+base)
	return !slices.Contains(configdef.SplitList(l.Static["process.roles"]), "controller") ||
		!slices.ContainsFunc(configdef.SplitList(l.Static["controller.listener.names"]), func(own string) bool { return strings.EqualFold(own, listener) })
}

// StoreUpdateError returns the error with which a broker rejects a keystore or truststore update. It uses the wording of Apache Kafka's SslFactory.
func StoreUpdateError(format string, args ...any) error {
	return rejectedChange("Validation of dynamic config update of SSLFactory failed: org.apache.kafka.common.config.ConfigException: %s",
		fmt.Sprintf(format, args...))
}
