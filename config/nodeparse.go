package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/config/configdef"
	"kvorum/config/jaas"
	"kvorum/internal/kafka"
)

// maxErrors limits the number of errors reported for a file that is not a configuration at all, such as a log or an image.
const maxErrors = 100

// nodeParser parses a node's configuration. It collects errors so that one startup attempt reports all of them.
type nodeParser struct {
	lines  map[string]int
	from   map[string]string // the variable or flag that set a config, if it is not from the file
	layers Layers
	errs   []error

	jaasFile jaas.File
}

// ParseNode parses and validates the configuration of a node. The error lists every problem with its line number and how to fix it.
func ParseNode(properties Properties) (*Node, error) { return parseNodeWith(properties, nil) }

func parseNodeWith(properties Properties, jaasFile jaas.File) (*Node, error) {
	p := &nodeParser{lines: make(map[string]int), from: make(map[string]string), layers: Layers{Static: properties.Map()}, jaasFile: jaasFile}
	n := &Node{Static: properties.Map(), jaasFile: jaasFile}
	p.roles(n)
	for _, property := range properties {
		p.lines[property.Name], p.from[property.Name] = property.Line, property.From
		if len(property.Earlier) > 0 {
			n.Repeated = append(n.Repeated, property)
		}
		if p.property(n, property); len(p.errs) >= maxErrors {
			break
		}
	}
	if err := p.failed(); err != nil {
		return nil, err
	}
	p.providers(properties)
	p.identity(n)
	p.quorum(n)
	p.listeners(n)
	p.raft(n)
	p.checkRaftCA(n)
	p.directories(n)
	p.rules(n)
	p.connections(n)
	p.authorization(n)
	p.audit(n)
	p.tokens(n)
	p.zooKeeper(n)
	if n.Broker != nil {
		p.broker(n)
	}
	p.remote(n)
	p.metrics(n)
	p.peers(n)
	p.unusedSecurity(n)
	n.DiskMinFree, n.DiskReserve = p.value("kvorum.disk.min.free.bytes").Int, p.value("kvorum.disk.reserve.bytes").Int
	n.DiskStallTimeout = p.millis("kvorum.disk.stall.timeout.ms")
	n.MaxRequestBytes = p.value("socket.request.max.bytes").Int
	n.SlowRequest = max(0, p.millis("kvorum.slow.request.ms"))
	if err := p.failed(); err != nil {
		return nil, err
	}
	return n, nil
}

// failed returns all errors so far, or nil if there are none.
func (p *nodeParser) failed() error { return errors.Join(p.errs...) }

// NodeError is one problem in a node's configuration. ParseNode combines them with errors.Join.
type NodeError struct {
	Key  string // empty if the problem is not specific to one config
	Line int    // 1-based line of the config; 0 if the file does not set it
	// From is the environment variable or flag that sets the config, or the variable that would set it. It is empty for a config from the file.
	From string
	Err  error
}

// Error returns the message, prefixed with the line number if there is one, or else with the variable or flag.
func (e *NodeError) Error() string {
	text := e.Err.Error()
	switch {
	case e.Line > 0:
		return fmt.Sprintf("line %d: %s", e.Line, text)
	case strings.HasPrefix(e.From, variablePrefix):
		text = strings.ReplaceAll(inVariables(text), "remove the line", "remove the variable")
	case e.From != "":
		text = strings.ReplaceAll(text, "remove the line", "remove the flag")
	}
	if e.From == "" || strings.HasPrefix(text, e.From) {
		return text
	}
	return e.From + ": " + text
}

// Unwrap returns the error without its location.
func (e *NodeError) Unwrap() error { return e.Err }

// fail records an error for a config, along with where the config was set.
func (p *nodeParser) fail(name, format string, args ...any) {
	p.errs = append(p.errs, &NodeError{Key: name, Line: p.lines[name], From: p.from[name], Err: fmt.Errorf(format, args...)})
}

// NodeErrors returns the individual errors in an error from ParseNode. It returns nil if err is nil.
func NodeErrors(err error) []*NodeError {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return nil
	}
	var out []*NodeError
	for _, err := range joined.Unwrap() {
		if e := (*NodeError)(nil); errors.As(err, &e) {
			out = append(out, e)
		}
	}
	return out
}

// CheckBrokerLine checks one property in isolation, as a node with process.roles=broker would at startup. It reports whether the property has an
// effect, and returns an error if the node would reject it.
func CheckBrokerLine(line Property) (effect bool, err error) {
	return checkLine(&Node{Broker: new(Broker)}, line)
}

// CheckControllerLine is like CheckBrokerLine for process.roles=controller.
func CheckControllerLine(line Property) (effect bool, err error) {
	return checkLine(&Node{Controller: true}, line)
}

func checkLine(n *Node, line Property) (effect bool, err error) {
	p := &nodeParser{}
	p.property(n, line)
	if len(p.errs) > 0 {
		return false, errors.Unwrap(p.errs[0])
	}
	return len(n.WithoutEffect) == 0, nil
}

// property checks one property in isolation: whether its name is known, its value is valid, and it has an effect.
func (p *nodeParser) property(n *Node, property Property) {
	name := property.Name
	k, ok := Lookup(ScopeNode, name)
	if base := baseName(name); base != name && (isListenerKey(base) || base == "principal.builder.class") {
		k = listenerKey(base)
		ok = k != nil
	}
	if standard, plugin := PluginName(p.layers.Static, name); !ok && plugin && !isProviderConfig(name) {
		// As in Apache Kafka, the value is validated only if tiered storage is enabled.
		if n.Broker == nil || !isAppliedPluginName(standard) {
			n.WithoutEffect = append(n.WithoutEffect, name)
		}
		return
	}
	if !ok && ignoredName(name) {
		n.WithoutEffect = append(n.WithoutEffect, name)
		return
	}
	if !ok && p.providerLine(property) {
		return
	}
	if !ok {
		p.unknown(name)
		return
	}
	if property.From != "" && quoted(property.Value) {
		p.fail(name, "%s: %s", name, quotedValueMessage)
		return
	}
	v, err := k.Parse(property.Value)
	if err != nil {
		p.fail(name, "%w", err)
		return
	}
	switch {
	case k.Effect == Rejected || k.Effect == RejectedOnBroker && n.Broker != nil:
		if !k.isBuiltIn(v) {
			p.reject(k, v)
		}
	case k.Effect == Ignored || k.Effect != OnController && n.Broker == nil:
		n.WithoutEffect = append(n.WithoutEffect, name)
	}
}

// quotedValueMessage is the error message for a quoted value.
const quotedValueMessage = "the surrounding quotes would become part of the value; remove them"

// quoted reports whether a value is enclosed in shell or YAML quotes, which env files and lists in Compose files do not strip. No config expects
// them.
func quoted(value string) bool {
	value = strings.TrimSpace(value)
	return len(value) > 1 && strings.ContainsRune(`"'`, rune(value[0])) && value[0] == value[len(value)-1]
}

func (p *nodeParser) reject(k *Key, v Value) {
	setting := k.Name
	if !k.Sensitive() {
		setting += "=" + v.String()
	}
	todo := "remove the line"
	if k.Instead != "" {
		todo = "use " + k.Instead + " instead"
	}
	p.fail(k.Name, "%s: not supported by this release (%s); %s", setting, strings.TrimSuffix(k.Doc, "."), todo)
}

func (p *nodeParser) unknown(name string) {
	if hint, ok := Removed(name); ok {
		p.fail(name, "%s was removed from Apache Kafka: %s; remove the line", name, hint)
		return
	}
	base := baseName(name)
	if base != name {
		p.fail(name, "%s: this release does not support setting this config per listener; remove the line", name)
		return
	}
	if _, ok := Lookup(ScopeTopic, name); ok {
		hint := "set it on individual topics"
		if k := topicIndex[name]; len(k.Fallback) > 0 {
			hint = "to set the default for all topics, use " + k.Fallback[0].Name
		}
		p.fail(name, "%s is a topic config; %s", name, hint)
		return
	}
	if _, ok := Lookup(ScopeCluster, name); ok {
		p.fail(name, "%s is a dynamic config; remove the line, and set it with `kvorum cluster config set`", name)
		return
	}
	names := make([]string, 0, len(nodeIndex))
	for _, k := range Keys(ScopeNode) {
		names = append(names, k.Name)
	}
	if suggestion, ok := Nearest(name, names); ok {
		p.fail(name, "unknown config %s; did you mean %s?", name, suggestion)
		return
	}
	p.fail(name, "unknown config %s; see docs/reference/configuration.md for all configs", name)
}

func (p *nodeParser) value(name string) Value { return p.layers.value(nodeIndex[name]) }
func (p *nodeParser) int(name string) int     { return int(p.value(name).Int) }
func (p *nodeParser) set(name string) bool    { _, ok := p.lines[name]; return ok }

func (p *nodeParser) millis(name string) time.Duration { return milliseconds(p.value(name).Int) }

func milliseconds(n int64) time.Duration {
	const most = int64(1<<63-1) / int64(time.Millisecond)
	return time.Duration(min(n, most)) * time.Millisecond
}

// address returns the value of an optional host:port config, or nil if it is empty.
func (p *nodeParser) address(name string) *Endpoint {
	text := p.value(name).Text
	if text == "" {
		return nil
	}
	e, err := ParseEndpoint(text)
	if err != nil {
		panic("config: " + name + " is invalid after validation: " + err.Error())
	}
	return &e
}

// roles reads process.roles. It must run before anything that depends on the roles.
func (p *nodeParser) roles(n *Node) {
	for _, role := range configdef.SplitList(p.layers.Static["process.roles"]) {
		switch role {
		case "broker":
			n.Broker = new(Broker)
		case "controller":
			n.Controller = true
		}
	}
}

func (p *nodeParser) identity(n *Node) {
	if !p.set("process.roles") {
		p.fail("process.roles", "process.roles is not set; set it to broker, controller, or broker,controller for a combined node")
	}
	id := "node.id"
	if !p.set(id) && p.set("broker.id") {
		id = "broker.id"
	}
	switch {
	case !p.set(id):
		p.fail(id, "node.id is not set; give each controller and broker a unique ID")
		return
	case p.set("node.id") && p.set("broker.id") && p.int("node.id") != p.int("broker.id"):
		p.fail("broker.id", "broker.id=%d and node.id=%d differ; remove broker.id", p.int("broker.id"), p.int("node.id"))
	case p.int(id) < 0:
		p.fail(id, "%s=%d must not be negative", id, p.int(id))
	}
	n.ID = kafka.NodeID(p.int(id))
	// The two names are synonyms (KafkaConfig.populateSynonyms).
	n.Static["node.id"], n.Static["broker.id"] = n.Static[id], n.Static[id]
}

// quorum reads the addresses at which brokers reach the controllers.
func (p *nodeParser) quorum(n *Node) {
	n.Voters = p.voters("controller.quorum.voters")
	for _, entry := range p.value("controller.quorum.bootstrap.servers").List {
		e, err := ParseEndpoint(kafka.BootstrapAddress(entry))
		if err != nil {
			panic("config: bootstrap servers are invalid after validation: " + err.Error())
		}
		n.BootstrapServers = append(n.BootstrapServers, e)
	}
	if len(n.Voters) == 0 && len(n.BootstrapServers) == 0 {
		p.fail("controller.quorum.voters",
			"neither controller.quorum.bootstrap.servers nor controller.quorum.voters is set; set one of them to the addresses at which brokers reach the controllers")
	}
	switch {
	case n.Controller:
		p.includesSelf(n, "controller.quorum.voters", n.Voters)
	case slices.ContainsFunc(n.Voters, func(v Voter) bool { return v.ID == n.ID }):
		p.fail("controller.quorum.voters",
			"controller.quorum.voters includes this node (node.id=%d), which is not a controller; for a combined node, set process.roles=broker,controller", n.ID)
	}
}

func (p *nodeParser) includesSelf(n *Node, name string, voters []Voter) {
	if len(voters) > 0 && !slices.ContainsFunc(voters, func(v Voter) bool { return v.ID == n.ID }) {
		p.fail(name, "%s does not include this node (node.id=%d)", name, n.ID)
	}
}

// voters parses a list of id@host:port. IDs and addresses must be unique.
func (p *nodeParser) voters(name string) []Voter {
	var voters []Voter
	for _, entry := range p.value(name).List {
		v, err := parseVoter(entry)
		if err != nil {
			panic("config: " + name + " is invalid after validation: " + err.Error())
		}
		for _, other := range voters {
			if other.ID == v.ID || other.Endpoint == v.Endpoint {
				p.fail(name, "%s: %s and %s have the same ID or address", name, entry, other)
			}
		}
		voters = append(voters, v)
	}
	return voters
}

// sharedSecret returns a secret that all nodes must share. It rejects the placeholder from a migration plan, because no later check can detect it.
func (p *nodeParser) sharedSecret(name string) string {
	secret := p.value(name).Text
	if strings.HasPrefix(secret, "(same as the ") {
		p.fail(name, "%s is the placeholder from a migration plan; replace it with the cluster's secret", name)
	}
	return secret
}

// tokens reads the delegation token configs. As in Apache Kafka, an empty secret counts as unset.
func (p *nodeParser) tokens(n *Node) {
	n.Tokens = DelegationTokens{
		Secret:      p.sharedSecret("delegation.token.secret.key"),
		MaxLifetime: p.millis("delegation.token.max.lifetime.ms"),
		Expiry:      p.millis("delegation.token.expiry.time.ms"),
	}
	if n.Tokens.Secret != "" {
		return
	}
	for _, name := range []string{"delegation.token.max.lifetime.ms", "delegation.token.expiry.time.ms"} {
		if p.set(name) {
			n.WithoutEffect = append(n.WithoutEffect, name)
		}
	}
}
