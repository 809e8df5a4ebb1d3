package config

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
)

// securedNode configures a combined node in a cluster whose nodes all authenticate to each other.
const securedNode = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=CONTROLLER://localhost:9093,INSIDE://localhost:9092
controller.listener.names=CONTROLLER
inter.broker.listener.name=INSIDE
listener.security.protocol.map=CONTROLLER:SASL_SSL,INSIDE:SASL_SSL
ssl.keystore.location=k
ssl.truststore.location=t
listener.name.inside.ssl.truststore.location=inside
sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
sasl.mechanism.controller.protocol=SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
listener.name.controller.scram-sha-256.sasl.jaas.config=ScramLoginModule required username="node" password="256";
listener.name.controller.scram-sha-512.sasl.jaas.config=ScramLoginModule required username="node" password="to controllers";
listener.name.inside.scram-sha-256.sasl.jaas.config=ScramLoginModule required username="node" password="256";
listener.name.inside.scram-sha-512.sasl.jaas.config=ScramLoginModule required username="node" password="to brokers";
`

// TestPeerClientProperties checks that per-listener and per-mechanism configs override unprefixed ones, and that controllers and brokers get separate
// client properties.
func TestPeerClientProperties(t *testing.T) {
	n := mustNode(t, securedNode)
	for name, want := range map[string]string{
		"CONTROLLER": `SASL_SSL SCRAM-SHA-512 k t ScramLoginModule required username="node" password="to controllers";`,
		"INSIDE":     `SASL_SSL SCRAM-SHA-512 k inside ScramLoginModule required username="node" password="to brokers";`,
	} {
		var got []string
		for _, key := range []string{"security.protocol", "sasl.mechanism", "ssl.keystore.location", "ssl.truststore.location", jaasKey} {
			got = append(got, n.Peers[name][key])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got client properties %s, want %s", name, got, want)
		}
	}
	if l := n.Listeners[0]; l.TLS == nil || l.SASL == nil || l.Security != kafka.SASLSSL || n.ControllerListener.Security != kafka.SASLSSL ||
		len(n.WithoutEffect) != 0 {
		t.Errorf("got controller listener %+v, ignored configs %v", l, n.WithoutEffect)
	}
	if n := mustNode(t, both); len(n.Peers) != 0 {
		t.Errorf("without TLS and SASL: got peers %v, want none", n.Peers)
	}
}

// TestPeersOfSingleRoleNodes checks that a broker-only or controller-only node gets client properties for the other role's listener, which it does
// not have itself.
func TestPeersOfSingleRoleNodes(t *testing.T) {
	alone := func(role, listener string) string {
		return replace(replace(securedNode, "process.roles", role), "listeners", listener+"://localhost:9092")
	}
	onlyBrokers := replace(alone("controller", "CONTROLLER"), "sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512")
	const elsewhere = "inter.broker.listener.name=INSIDE\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT,INSIDE:SSL\n"
	withoutMechanism := strings.Replace(alone("controller", "CONTROLLER"), "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n", "", 1)
	for text, want := range map[string][]string{
		alone("broker", "INSIDE"): {"CONTROLLER", "INSIDE"}, onlyBrokers: {"CONTROLLER", "INSIDE"}, withoutMechanism: {"CONTROLLER"},
		one + elsewhere: {}, one + elsewhere + "ssl.truststore.location=t\n": {"INSIDE"},
	} {
		if got := slices.Sorted(maps.Keys(mustNode(t, text).Peers)); !slices.Equal(got, want) {
			t.Errorf("got client properties for %v, want %v:\n%s", got, want, text)
		}
	}
}

// TestInvalidPeerAuthentication checks that a node that could not authenticate to other nodes fails to start with an actionable error.
func TestInvalidPeerAuthentication(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"sasl.mechanism.controller.protocol", "DIGEST-MD5",
			"listener CONTROLLER: nodes authenticate with sasl.mechanism.controller.protocol=DIGEST-MD5, which is not supported by this release; " +
				"set it to one of PLAIN"},
		{"sasl.enabled.mechanisms", "SCRAM-SHA-256", "listener INSIDE: nodes authenticate with sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512, which is not " +
			"in the listener's sasl.enabled.mechanisms=SCRAM-SHA-256"},
		{"listener.name.inside.scram-sha-512.sasl.jaas.config", "ScramLoginModule required;",
			"listener INSIDE: this node has no user name and password to authenticate with; set " +
				"listener.name.inside.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="},
		{"listener.name.inside.scram-sha-512.sasl.jaas.config", `M required username="a" password=hunter2`, "missing semicolon at the end of the entry"},
		{"kvorum.raft.tls.ca.file", "t", "kvorum.raft.tls.ca.file=t is also a listener's truststore"},
		{"inter.broker.listener.name", "CONTROLLER", "CONTROLLER is not one of the broker's listeners"},
		{"security.inter.broker.protocol", "SSL", "security.inter.broker.protocol=SSL conflicts with inter.broker.listener.name=INSIDE, which uses SASL_SSL"},
		{"listener.security.protocol.map", "INSIDE:SASL_SSL", "has no entry for listener CONTROLLER, which would leave it unsecured"},
	} {
		_, err := parseNode(t, replace(securedNode, c.key, c.value))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s=%s: got error %v, want it to contain %q", c.key, c.value, err, c.want)
		}
	}
}

// TestMetricsOverTLS checks that the HTTP listener uses the node's TLS configs and supports per-listener overrides.
func TestMetricsOverTLS(t *testing.T) {
	const port = "kvorum.metrics.listener=localhost:9404\nssl.keystore.location=k\nssl.client.auth=required\n"
	if n := mustNode(t, one+port); n.MetricsTLS != nil || len(n.WithoutEffect) != 2 {
		t.Errorf("plaintext metrics: got TLS config %+v, ignored configs %v", n.MetricsTLS, n.WithoutEffect)
	}
	n := mustNode(t, one+port+"kvorum.metrics.security.protocol=SSL\n")
	if n.MetricsTLS == nil || n.MetricsTLS.ClientAuth != RequiredClientAuth || len(n.WithoutEffect) != 0 {
		t.Errorf("got TLS config %+v, ignored configs %v", n.MetricsTLS, n.WithoutEffect)
	}
	n = mustNode(t, one+port+"kvorum.metrics.security.protocol=SSL\nlistener.name.metrics.ssl.client.auth=none\n")
	if n.MetricsTLS.ClientAuth != NoClientAuth {
		t.Errorf("per-listener override was not applied: %+v", n.MetricsTLS)
	}
}

// TestConsoleNeedsHTTPListener checks that incomplete console configs are rejected or reported as ignored.
func TestConsoleNeedsHTTPListener(t *testing.T) {
	if _, err := parseNode(t, one+"kvorum.console.enable=true\n"); err == nil || !strings.Contains(err.Error(), "kvorum.metrics.listener") {
		t.Error(err)
	}
	if n := mustNode(t, one+"kvorum.console.changes.enable=true\n"); n.Console || len(n.WithoutEffect) != 1 {
		t.Errorf("got ignored configs %v", n.WithoutEffect)
	}
	const issuer = "kvorum.console.oauth.issuer=https://login.example.com\n"
	if _, err := parseNode(t, one+"kvorum.metrics.listener=127.0.0.1:9999\nkvorum.console.enable=true\n"+issuer); err == nil ||
		!strings.Contains(err.Error(), "kvorum.console.oauth.client.id") {
		t.Error(err)
	}
	if n := mustNode(t, one+issuer); n.ConsoleOAuth != nil || len(n.WithoutEffect) != 1 {
		t.Errorf("got ignored configs %v", n.WithoutEffect)
	}
}
