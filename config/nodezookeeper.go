package config

import (
	"slices"
	"strings"
	"time"
)

// ZooKeeper configures the connection to ZooKeeper. It contains secrets and must not be logged.
type ZooKeeper struct {
	// Connect is zookeeper.connect.
	Connect        string
	SessionTimeout time.Duration
	// TLS holds the ssl.* client properties for the connection, or nil if TLS is disabled.
	TLS map[string]string
	// JAASFile holds the SASL credentials and DigestFile the credentials for the digest scheme. Each is empty if it is not used.
	JAASFile, DigestFile string
	// SetACL reports whether new znodes get ACLs that restrict access by other identities.
	SetACL bool
	// Secret is the brokers' password.encoder.secret, or empty if they have none.
	Secret string
	// Cipher is the brokers' password.encoder.cipher.algorithm, or empty if it is not set.
	Cipher string
}

// Migration configures how a controller migrates a cluster from ZooKeeper.
type Migration struct {
	ZooKeeper
	// Listener is the name of the broker listener to which controllers send requests.
	Listener string
	// OnCommand reports whether the controllers wait for kvorum migrate start.
	OnCommand bool
}

// ParseZooKeeper reads the ZooKeeper connection configs from the properties of a controller or of a broker in ZooKeeper mode. It ignores all other
// configs.
func ParseZooKeeper(properties Properties) (ZooKeeper, error) {
	p := &nodeParser{lines: map[string]int{}, from: map[string]string{}, layers: Layers{Static: properties.Map()}}
	for _, property := range properties {
		if !slices.ContainsFunc(zookeeperKeys, func(k Key) bool { return k.Name == property.Name }) {
			continue
		}
		p.lines[property.Name], p.from[property.Name] = property.Line, property.From
		p.property(new(Node), property)
	}
	if err := p.failed(); err != nil {
		return ZooKeeper{}, err
	}
	z := p.zooKeeperConnection()
	return z, p.failed()
}

// zooKeeperConnection reads the ZooKeeper connection configs.
func (p *nodeParser) zooKeeperConnection() ZooKeeper {
	const enable, prefix = "zookeeper.ssl.client.enable", "zookeeper."
	z := ZooKeeper{
		Connect: p.value("zookeeper.connect").Text, SessionTimeout: p.millis("zookeeper.session.timeout.ms"),
		JAASFile: p.value("kvorum.zookeeper.jaas.file").Text, DigestFile: p.value("kvorum.zookeeper.digest.file").Text,
		SetACL: p.value("zookeeper.set.acl").Bool, Secret: p.sharedSecret("password.encoder.secret"),
	}
	if cipher := "password.encoder.cipher.algorithm"; p.set(cipher) {
		z.Cipher = p.value(cipher).Text
	}
	if p.value(enable).Bool {
		z.TLS = map[string]string{}
	}
	for _, name := range []string{
		"ssl.truststore.location", "ssl.truststore.password", "ssl.keystore.location", "ssl.keystore.password", "ssl.endpoint.identification.algorithm",
	} {
		switch key := prefix + name; {
		case !p.set(key):
		case z.TLS != nil:
			z.TLS[name] = p.value(key).Text
		case strings.HasSuffix(name, ".location"):
			p.fail(key, "%s needs %s=true", key, enable)
		}
	}
	return z
}

// zooKeeper reads whether the cluster is migrating from ZooKeeper, and the migration configs.
func (p *nodeParser) zooKeeper(n *Node) {
	const enable = "zookeeper.metadata.migration.enable"
	switch enabled := p.value(enable).Bool; {
	case !n.Controller:
		p.rejectZooKeeperMode(enable)
		fallthrough
	case !enabled: // any ZooKeeper configs are left over from a finished migration
		for i := range zookeeperKeys {
			if k := &zookeeperKeys[i]; p.set(k.Name) && k.Effect == OnController && k.Name != enable {
				n.WithoutEffect = append(n.WithoutEffect, k.Name)
			}
		}
		return
	case n.Broker != nil:
		p.fail(enable, "%s=true cannot be used with process.roles=broker,controller: a migration from ZooKeeper needs dedicated controllers; set "+
			"process.roles=controller, and add the broker role after the migration", enable)
	}
	m := &Migration{
		ZooKeeper: p.zooKeeperConnection(), Listener: n.InterBrokerListener, OnCommand: p.value("kvorum.migration.start").Text == "command",
	}
	p.checkBrokerAuthentication(m.Listener)
	if m.Connect == "" {
		p.fail(enable, "%s=true needs zookeeper.connect; use the same value as the brokers (host:port,.../chroot)", enable)
	}
	n.Migration = m
	n.WithoutEffect = slices.DeleteFunc(n.WithoutEffect, func(name string) bool {
		return name == "inter.broker.listener.name" || name == "security.inter.broker.protocol"
	})
}

// checkBrokerAuthentication checks that this controller has a SASL mechanism for the brokers' listener if that listener requires one.
func (p *nodeParser) checkBrokerAuthentication(listener string) {
	const mechanism = "sasl.mechanism.inter.broker.protocol"
	if protocol := p.mapped(listener); strings.HasPrefix(protocol, "SASL_") && !p.set(mechanism) {
		p.fail(mechanism, "broker listener %s uses %s, so controllers must authenticate to the brokers in ZooKeeper mode; set %s and "+
			"listener.name.%s.MECHANISM.sasl.jaas.config to the same values as on the brokers", listener, protocol, mechanism, strings.ToLower(listener))
	}
}

// rejectZooKeeperMode rejects the configs that ask a broker-only node to connect to ZooKeeper.
func (p *nodeParser) rejectZooKeeperMode(enable string) {
	name := "zookeeper.connect"
	if p.value(enable).Bool {
		name = enable
	} else if p.value(name).Text == "" {
		return
	}
	p.fail(name, "%s: kvorum brokers do not support ZooKeeper mode; keep running Apache Kafka on this broker until the migration reaches dual write, then "+
		"start kvorum with process.roles=broker and without zookeeper.* and password.encoder.*", name)
}
