package config

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"kvorum/config/configdef"
	"kvorum/internal/kafka"
)

// maxListeners limits the number of listeners on a node. Typical nodes have only a few.
const maxListeners = 32

// listeners reads the listeners of both roles. The listeners in controller.listener.names belong to the controller, and all others belong to the
// broker (KafkaConfig.validateValues).
func (p *nodeParser) listeners(n *Node) {
	if !p.set("controller.listener.names") {
		p.fail("controller.listener.names", "controller.listener.names is not set; set it to the names of the controller listeners, for example CONTROLLER")
		return
	}
	if !p.set("listeners") && n.Controller {
		p.fail("listeners", "listeners is not set; a controller needs a listener for each of its controller.listener.names, for example CONTROLLER://:9093")
		return
	}
	bind := p.endpoints("listeners")
	if !p.set("listeners") {
		bind = []Listener{mustListener(nodeIndex["listeners"].Default.Text)}
	}
	names := p.value("controller.listener.names").List
	p.controllerListeners(n, bind, names)
	for _, l := range bind {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.ToUpper(name) == l.Name }) {
			p.brokerListener(n, l)
		}
	}
	n.advertiseVoter()
	p.advertise(n, p.endpoints("advertised.listeners"))
	if n.InterBrokerListener = strings.ToUpper(p.value("inter.broker.listener.name").Text); n.InterBrokerListener == "" {
		n.InterBrokerListener = p.value("security.inter.broker.protocol").Text // as in Apache Kafka, the name defaults to the protocol
	}
}

// advertiseVoter makes a controller advertise its address from controller.quorum.voters if its first listener has no host
// (KafkaConfig.effectiveAdvertisedControllerListeners).
func (n *Node) advertiseVoter() {
	if len(n.Listeners) == 0 || n.Listeners[0].Advertised.Host != "" {
		return
	}
	i := slices.IndexFunc(n.Voters, func(v Voter) bool { return v.ID == n.ID })
	if i >= 0 && n.Voters[i].Port != 0 && !isWildcardHost(n.Voters[i].Host) {
		n.Listeners[0].Advertised = n.Voters[i].Endpoint
	}
}

// isWildcardHost reports whether host is a wildcard address, which a node can bind but a client cannot connect to.
func isWildcardHost(host string) bool { return host == "0.0.0.0" || host == "::" }

// controllerListeners selects and configures the controller listeners in bind.
func (p *nodeParser) controllerListeners(n *Node, bind []Listener, names []string) {
	for _, name := range names {
		i := slices.IndexFunc(bind, func(l Listener) bool { return l.Name == strings.ToUpper(name) })
		switch {
		case i >= 0 && !n.Controller && n.Broker != nil:
			p.fail("listeners",
				"listeners: %s is a controller listener (controller.listener.names); a node with process.roles=broker must not listen on it", name)
		case i >= 0:
			p.controllerProtocol(&bind[i], bind)
			bind[i].TLS, bind[i].SASL = p.tls(&bind[i]), p.sasl(&bind[i])
			n.Listeners = append(n.Listeners, bind[i])
		case n.Controller && p.from["listeners"] == Variable("advertised.listeners"):
			p.fail("controller.listener.names", "controller.listener.names: %s is not one of the listeners derived from advertised.listeners; set "+
				"listeners=%s,%s://:9093", name, p.layers.Static["listeners"], name)
		case n.Controller:
			p.fail("controller.listener.names", "controller.listener.names: %s not found in listeners=%s", name, p.layers.Static["listeners"])
		}
	}
	if len(names) == 0 {
		return
	}
	n.ControllerListener.Name = strings.ToUpper(names[0])
	if len(n.Listeners) > 0 {
		n.ControllerListener.Security = n.Listeners[0].Security
	} else if p.mapped(names[0]) != "" || p.hasSecurityConfig() {
		p.controllerProtocol(&n.ControllerListener, bind) // a broker-only node connects to this listener but does not have it
	}
}

// brokerListener configures and adds a listener that is not a controller listener.
func (p *nodeParser) brokerListener(n *Node, l Listener) {
	if n.Broker == nil {
		p.fail("listeners", "listeners must only contain controller listeners from controller.listener.names when process.roles=controller")
		return
	}
	p.protocol(&l)
	l.TLS, l.SASL = p.tls(&l), p.sasl(&l)
	n.Broker.Listeners = append(n.Broker.Listeners, l)
}

// mustListener parses a default value from the registry and panics if it is invalid.
func mustListener(entry string) Listener {
	l, err := parseListener(entry)
	if err != nil {
		panic("config: " + err.Error())
	}
	return l
}

// advertise applies advertised.listeners to the node's listeners.
func (p *nodeParser) advertise(n *Node, advertised []Listener) {
	for _, a := range advertised {
		own := n.listener(a.Name)
		switch {
		case own == nil:
			p.fail("advertised.listeners", "advertised.listeners: %s is not one of the node's listeners", a.Name)
		case isWildcardHost(a.Bind.Host):
			p.fail("advertised.listeners", "advertised.listeners cannot use the nonroutable meta-address %s; use a routable address", a.Bind)
		default:
			own.Advertised = a.Bind
		}
	}
}

// listener returns the node's listener with the given name, or nil if there is none.
func (n *Node) listener(name string) *Listener {
	lists := [][]Listener{n.Listeners}
	if n.Broker != nil {
		lists = append(lists, n.Broker.Listeners)
	}
	for _, list := range lists {
		for i := range list {
			if list[i].Name == name {
				return &list[i]
			}
		}
	}
	return nil
}

// endpoints parses a list of NAME://host:port. Names must be unique, and so must the bind addresses in listeners.
func (p *nodeParser) endpoints(key string) []Listener {
	if !p.set(key) {
		return nil
	}
	entries := p.value(key).List
	if len(entries) > maxListeners {
		p.fail(key, "%s has %d entries, which exceeds the limit of %d", key, len(entries), maxListeners)
		return nil
	}
	var listeners []Listener
	for _, entry := range entries {
		l, err := parseListener(entry)
		if err != nil {
			p.fail(key, "%s: %w", key, err)
			continue
		}
		for _, other := range listeners {
			if other.Name == l.Name {
				p.fail(key, "%s: each listener must have a different name, but %s appears twice", key, l.Name)
			}
			if key == "listeners" && l.Bind.Port != 0 && other.Bind == l.Bind {
				p.fail(key, "%s: each listener must have a different port, but %d appears twice", key, l.Bind.Port)
			}
		}
		listeners = append(listeners, l)
	}
	return listeners
}

func parseListener(entry string) (Listener, error) {
	name, address, ok := strings.Cut(entry, "://")
	if !ok || name == "" {
		return Listener{}, fmt.Errorf("%q is not of the form NAME://host:port", entry)
	}
	e, err := ParseEndpoint(address)
	if err != nil {
		return Listener{}, err
	}
	advertised := e
	if isWildcardHost(e.Host) {
		advertised.Host = ""
	}
	return Listener{Name: strings.ToUpper(name), Bind: e, Advertised: advertised}, nil
}

// protocol determines the security protocol of a listener. If the map has its default value and lacks the listener, the listener uses PLAINTEXT,
// unless other configs suggest that it should be secured. Apache Kafka's brokers fail to start in either case.
func (p *nodeParser) protocol(l *Listener) {
	const key = "listener.security.protocol.map"
	for _, entry := range configdef.SplitList(p.value(key).Text) {
		if !strings.Contains(entry, ":") {
			p.fail(key, "%s: %q is not of the form NAME:PROTOCOL", key, entry)
			return
		}
	}
	protocol := p.mapped(l.Name)
	security, known := kafka.ParseSecurityProtocol(protocol)
	switch {
	case protocol == "" && (p.set(key) || p.hasSecurityConfig()):
		p.fail(key, "%s has no entry for listener %s, which would leave it unsecured", key, l.Name)
	case protocol != "" && !known:
		p.fail(key, "listener %s: invalid security protocol %s; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", l.Name, protocol)
	}
	l.Security = security
}

// hasSecurityConfig reports whether the operator appears to intend a secured listener: a keystore is configured, or some listener has its own TLS or
// SASL configs.
func (p *nodeParser) hasSecurityConfig() bool {
	for name := range p.lines {
		base := baseName(name)
		if name == "ssl.keystore.location" || name == "ssl.keystore.key" ||
			base != name && isListenerKey(base) && !slices.Contains(listenerLimits, base) {
			return true
		}
	}
	return false
}

// controllerProtocol is like protocol for a controller listener. The default map has no entry for it, so it uses PLAINTEXT unless some listener is
// named after a secure protocol (KafkaConfig.effectiveListenerSecurityProtocolMap).
func (p *nodeParser) controllerProtocol(l *Listener, bind []Listener) {
	secure := slices.ContainsFunc(bind, func(other Listener) bool {
		named, _ := kafka.ParseSecurityProtocol(other.Name)
		return named != kafka.Plaintext
	})
	if p.set("listener.security.protocol.map") || p.mapped(l.Name) != "" || secure {
		p.protocol(l)
	}
}

// mapped returns a listener's protocol from listener.security.protocol.map.
func (p *nodeParser) mapped(name string) string {
	return MappedProtocol(p.value("listener.security.protocol.map").Text, name)
}

// MappedProtocol returns the upper-case protocol that protocols, a value of listener.security.protocol.map, assigns to listener. It returns "" if the
// map has no entry for the listener.
func MappedProtocol(protocols, listener string) string {
	for entry := range strings.SplitSeq(protocols, ",") {
		if name, protocol, ok := strings.Cut(entry, ":"); ok && strings.EqualFold(strings.TrimSpace(name), strings.TrimSpace(listener)) {
			return strings.ToUpper(strings.TrimSpace(protocol))
		}
	}
	return ""
}

func (p *nodeParser) connections(n *Node) {
	n.Connections = Connections{
		Max:                   p.int("max.connections"),
		MaxPerIP:              p.int("max.connections.per.ip"),
		MaxIdle:               p.millis("connections.max.idle.ms"),
		MaxQueuedRequestBytes: p.value("queued.max.request.bytes").Int,
	}
	if rate := p.int("max.connection.creation.rate"); rate != math.MaxInt32 {
		n.Connections.Rate = float64(rate)
		if rate == 0 {
			p.fail("max.connection.creation.rate",
				"max.connection.creation.rate=0 would block all connections; set a positive number of connections per second, or remove the line")
		}
	}
	p.hosts(n)
	n.Quotas = p.window("quota.window.num", "quota.window.size.seconds")
	n.ReplicationQuotas = p.window("replication.quota.window.num", "replication.quota.window.size.seconds")
	n.MutationQuotas = p.window("controller.quota.window.num", "controller.quota.window.size.seconds")
	if bytes := n.Connections.MaxQueuedRequestBytes; bytes >= 0 && bytes < minQueuedRequestBytes {
		n.Connections.MaxQueuedRequestBytes = -1
		n.WithoutEffect = append(n.WithoutEffect, "queued.max.request.bytes")
	}
}

// minQueuedRequestBytes is the smallest memory budget that can read and decode the largest request on a controller listener.
const minQueuedRequestBytes = 64 << 20

func (p *nodeParser) window(samples, seconds string) QuotaWindow {
	return QuotaWindow{Samples: p.int(samples), Length: p.seconds(seconds)}
}

// hosts reads the per-host connection limits.
func (p *nodeParser) hosts(n *Node) {
	limits, errs := parseHostLimits(p.value(hostLimitsKey).Text)
	for _, err := range errs {
		p.fail(hostLimitsKey, "%w", err)
	}
	if len(limits) > 0 {
		n.Connections.Hosts = limits
	}
}
