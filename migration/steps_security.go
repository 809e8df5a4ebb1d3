package migration

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kvorum/config"
)

const (
	// brokerValuePlaceholder stands for a value that is available only in the brokers' config files.
	brokerValuePlaceholder = "(same as the brokers)"
	// keystorePlaceholder stands for the keystore that the operator must create for a controller.
	keystorePlaceholder = "(this controller's own key and certificate, signed by the brokers' CA)"
)

// securityLines returns the config lines that a controller needs to connect to a secured ZooKeeper ensemble and to the inter-broker listener in the
// same way as a broker.
func securityLines(b *BrokerFacts, listener string) []string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(b.Static)) {
		if key == "zookeeper.set.acl" || strings.HasPrefix(key, "zookeeper.ssl.") {
			lines = append(lines, key+"="+cmp.Or(b.Static[key], brokerValuePlaceholder))
		}
	}
	if b.config("zookeeper.set.acl") == "true" && b.config("zookeeper.ssl.keystore.location") == "" {
		lines = append(lines, "kvorum.zookeeper.jaas.file=(the brokers' JAAS file with the ZooKeeper credentials)")
	}
	protocol := b.securityProtocol(listener)
	if protocol == "PLAINTEXT" {
		return lines
	}
	lines = append(lines, "listener.security.protocol.map="+listener+":"+protocol+",CONTROLLER:"+protocol)
	if strings.HasSuffix(protocol, "SSL") {
		lines = append(lines, "ssl.keystore.location="+keystorePlaceholder,
			"ssl.truststore.location="+cmp.Or(b.Static["ssl.truststore.location"], brokerValuePlaceholder))
	}
	if strings.HasPrefix(protocol, "SASL_") {
		m := b.mechanism()
		lines = append(lines, "sasl.enabled.mechanisms="+m, "sasl.mechanism.inter.broker.protocol="+m, "sasl.mechanism.controller.protocol="+m)
		for _, name := range []string{listener, "CONTROLLER"} {
			lines = append(lines, "listener.name."+strings.ToLower(name)+"."+strings.ToLower(m)+".sasl.jaas.config="+brokerValuePlaceholder)
		}
	}
	return lines
}

// securityProtocol returns the security protocol of a listener.
func (b *BrokerFacts) securityProtocol(listener string) string {
	return cmp.Or(config.MappedProtocol(b.config("listener.security.protocol.map"), listener), "PLAINTEXT")
}

// interBroker returns the name of the inter-broker listener. If no name is configured, the listener is named after its security protocol.
func (b *BrokerFacts) interBroker() string {
	return cmp.Or(b.config("inter.broker.listener.name"), b.config("security.inter.broker.protocol"), "PLAINTEXT")
}

// mechanism returns the inter-broker SASL mechanism.
func (b *BrokerFacts) mechanism() string {
	return cmp.Or(b.config("sasl.mechanism.inter.broker.protocol"), "GSSAPI")
}

// addSCRAMFlag returns the --add-scram flag for formatting the controllers if the brokers authenticate with SCRAM. The flag is needed because brokers
// authenticate before their credentials are copied from ZooKeeper.
func addSCRAMFlag(f *Facts) string {
	for i := range f.Brokers {
		b := &f.Brokers[i]
		if m := b.mechanism(); b.Err == nil && strings.HasPrefix(b.securityProtocol(b.interBroker()), "SASL_") && strings.HasPrefix(m, "SCRAM-") {
			return " --add-scram '" + m + "=[name=NAME,password=PASSWORD]'   (the inter-broker user)"
		}
	}
	return ""
}
