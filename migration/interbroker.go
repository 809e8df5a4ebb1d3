package migration

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/config"
)

const protocolMap = "listener.security.protocol.map"

// InterBrokerProperties returns the properties that a KRaft controller needs to connect to the inter-broker listener. It omits the TLS and SASL settings that
// own, the controller's server.properties, already has. It returns nil if the listener is unsecured, because controllers discover such a listener
// automatically.
func (a *ClusterFacts) InterBrokerProperties(own map[string]string) map[string]string {
	i := slices.IndexFunc(a.Brokers, func(b BrokerFacts) bool { return b.Err == nil })
	if i < 0 {
		return nil
	}
	b := &a.Brokers[i]
	listener := b.interBroker()
	protocol, prefix := b.securityProtocol(listener), "listener.name."+strings.ToLower(listener)+"."
	if protocol == "PLAINTEXT" {
		return nil
	}
	lacks := func(keys string) bool { // checks both the global and the per-listener form
		for name := range own {
			if strings.HasPrefix(strings.TrimPrefix(name, prefix), keys) {
				return false
			}
		}
		return true
	}
	out := map[string]string{"inter.broker.listener.name": listener, protocolMap: withListener(own, listener, protocol)}
	if strings.HasSuffix(protocol, "SSL") && lacks("ssl.truststore.") {
		out[prefix+"ssl.truststore.location"] = cmp.Or(b.Static["ssl.truststore.location"], brokerValuePlaceholder)
	}
	if protocol == "SSL" && lacks("ssl.keystore.") {
		out[prefix+"ssl.keystore.location"] = keystorePlaceholder
	}
	if strings.HasPrefix(protocol, "SASL_") {
		mechanism := b.mechanism()
		out["sasl.mechanism.inter.broker.protocol"] = mechanism
		if login := strings.ToLower(mechanism) + ".sasl.jaas.config"; lacks(login) {
			out[prefix+login] = brokerValuePlaceholder
		}
	}
	return out
}

// withListener returns the controller's listener.security.protocol.map with listener added.
func withListener(own map[string]string, listener, protocol string) string {
	protocols := own[protocolMap]
	if config.MappedProtocol(protocols, listener) != "" {
		return protocols
	}
	var entries []string
	if protocols != "" {
		entries = append(entries, protocols)
	} else {
		for name := range strings.SplitSeq(own["controller.listener.names"], ",") {
			entries = append(entries, strings.TrimSpace(name)+":"+ListenerProtocol(own, name))
		}
	}
	return strings.Join(append(entries, listener+":"+protocol), ",")
}

// ListenerProtocol returns the security protocol of a controller listener according to own, the controller's server.properties. If own has no protocol map, the
// result is PLAINTEXT unless the listener is named after another protocol.
func ListenerProtocol(own map[string]string, listener string) string {
	protocols, set := own[protocolMap]
	if k, known := config.Lookup(config.ScopeNode, protocolMap); !set && known {
		protocols = k.Default.Text
	}
	return cmp.Or(config.MappedProtocol(protocols, listener), "PLAINTEXT")
}
