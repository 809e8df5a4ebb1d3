package config

import (
	"slices"
	"strings"

	"kvorum/config/jaas"
	"kvorum/internal/kafka"
)

// peers builds the client properties with which this node connects to the TLS or SASL listeners of other nodes: the first controller listener and the
// inter-broker listener.
func (p *nodeParser) peers(n *Node) {
	const interBrokerMechanism = "sasl.mechanism.inter.broker.protocol"
	n.Peers = map[string]map[string]string{}
	p.peer(n, n.ControllerListener, "sasl.mechanism.controller.protocol")
	inter := Listener{Name: n.InterBrokerListener}
	if own := n.listener(inter.Name); own != nil {
		inter.Security = own.Security
	} else {
		inter.Security, _ = kafka.ParseSecurityProtocol(p.mapped(inter.Name))
	}
	// Inter-broker credentials are optional on a controller, because an Apache Kafka controller's configuration has none.
	if n.Broker != nil || inter.Security.SASL() && p.set(interBrokerMechanism) || inter.Security == kafka.SSL && p.hasStore(inter.Name) {
		p.peer(n, inter, interBrokerMechanism)
	}
}

// hasStore reports whether a listener has a keystore or truststore.
func (p *nodeParser) hasStore(listener string) bool {
	return slices.ContainsFunc([]string{"ssl.truststore.location", "ssl.truststore.certificates", "ssl.keystore.location", "ssl.keystore.key"},
		func(name string) bool { v, _ := p.listenerValue(listener, name); return v.Text != "" })
}

// peer builds the client properties for connecting to listener l on other nodes. key is the config that selects the SASL mechanism.
func (p *nodeParser) peer(n *Node, l Listener, key string) {
	if l.Security == kafka.Plaintext {
		return
	}
	mechanism := ""
	if l.Security.SASL() {
		mechanism = p.value(key).Text
		p.useJAASFile(l.Name, mechanism)
		own := n.listener(l.Name)
		if !p.checkPeerMechanism(own, l.Name, key, mechanism) || !p.hasPassword(l.Name, mechanism) {
			return
		}
		read := own != nil && own.SASL != nil // if so, the listener's Kerberos config has already been checked
		if mechanism == GSSAPI && !read && p.kerberos(l.Name, key) == nil {
			return
		}
	}
	n.Peers[l.Name] = p.clientProperties(l, mechanism)
}

// checkPeerMechanism checks that nodes can authenticate to the named listener with mechanism. own is this node's listener of that name, or nil if it
// has none.
func (p *nodeParser) checkPeerMechanism(own *Listener, name, key, mechanism string) bool {
	switch {
	case !slices.Contains(saslMechanisms, mechanism):
		p.fail(key, "listener %s: nodes authenticate with %s=%s, which is not supported by this release; set it to one of %s",
			name, key, mechanism, strings.Join(saslMechanisms, ","))
		return false
	case own != nil && own.SASL != nil && !slices.Contains(own.SASL.Mechanisms, mechanism):
		p.fail(key, "listener %s: nodes authenticate with %s=%s, which is not in the listener's sasl.enabled.mechanisms=%s",
			name, key, mechanism, strings.Join(own.SASL.Mechanisms, ","))
		return false
	}
	return true
}

// hasPassword checks that this node has a user name and password for a listener if the mechanism needs them.
func (p *nodeParser) hasPassword(listener, mechanism string) bool {
	module, byPassword := map[string]string{Plain: "plain.Plain", ScramSHA256: "scram.Scram", ScramSHA512: "scram.Scram"}[mechanism]
	if !byPassword {
		return true
	}
	key := ownKey(listener, mechanism, jaasKey)
	login, err := jaas.Parse(p.layers.Static[key])
	switch {
	case !p.set(key) || err == nil && (login.Options["username"] == "" || login.Options["password"] == ""):
		p.fail(key, "listener %s: this node has no user name and password to authenticate with; set "+
			`%s=org.apache.kafka.common.security.%sLoginModule required username="NAME" password="PASSWORD";`, listener, key, module)
		return false
	case err != nil:
		p.fail(key, "listener %s: %s: %w", listener, key, err)
		return false
	}
	return true
}

// clientProperties returns the Apache Kafka client properties for connecting to a listener. Per-mechanism configs override per-listener configs,
// which override unprefixed configs (AbstractConfig.valuesWithPrefixOverride).
func (p *nodeParser) clientProperties(l Listener, mechanism string) map[string]string {
	out, own := map[string]string{}, listenerPrefix+strings.ToLower(l.Name)+"."
	for _, prefix := range []string{"", own, own + strings.ToLower(mechanism) + "."} {
		delete(out, jaasKey) // the JAAS config counts only with the last prefix
		for name, value := range p.layers.Static {
			key, found := strings.CutPrefix(name, prefix)
			if kind, _, _ := strings.Cut(key, "."); found && (kind == "ssl" || kind == "sasl") {
				out[key] = value
			}
		}
	}
	out["security.protocol"], out["sasl.mechanism"] = l.Security.String(), mechanism
	return out
}

// checkRaftCA rejects a Raft CA file that is also a listener's truststore, because any certificate signed by the Raft CA can act as any controller.
func (p *nodeParser) checkRaftCA(n *Node) {
	const key = "kvorum.raft.tls.ca.file"
	for name, value := range p.layers.Static {
		if n.Raft.CAFile != "" && baseName(name) == "ssl.truststore.location" && value == n.Raft.CAFile {
			p.fail(key, "%s=%s is also a listener's truststore, so any client with a certificate for that listener could join the Raft quorum; use a dedicated CA "+
				"for the controllers", key, value)
			return
		}
	}
}
