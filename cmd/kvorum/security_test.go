package main

import (
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
)

// TestCommandsOverTLS administers a cluster that requires client certificates, with each way of specifying a certificate.
func TestCommandsOverTLS(t *testing.T) {
	t.Parallel()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	file := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		clitest.WriteFile(t, path, string(content))
		return path
	}
	trusted := file("ca.pem", authority.PEM())
	pair := testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "ops"}, time.Hour))
	keys := file("ops.pem", pair)
	metrics := freeAddress(t)
	broker := kvorumtest.Start(t,
		kvorumtest.Property("kvorum.metrics.listener", metrics), kvorumtest.Property("kvorum.metrics.security.protocol", "SSL"),
		kvorumtest.Property("listeners", "CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
		kvorumtest.Property("listener.security.protocol.map", "CLIENTS:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("ssl.keystore.location", file("broker.pem", testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)))),
		kvorumtest.Property("ssl.truststore.location", trusted), kvorumtest.Property("ssl.client.auth", "required"),
	)
	config := file("client.properties", fmt.Appendf(nil, "security.protocol=SSL\nssl.truststore.location=%s\nssl.keystore.location=%s\n", trusted, keys))
	sh := newShell(t)
	options := []string{"-X", "tls.ca=" + trusted, "-X", "tls.cert=" + keys, "-X", "tls.key=" + keys}
	for _, c := range []struct {
		words []string
		want  string // a substring of the output of a successful command
		fails string
	}{
		{append([]string{"topic", "create", "orders", "-b", broker}, options...), "orders: created", ""},
		{[]string{"topic", "list", "-b", broker, "--command-config", config}, "orders", ""},
		{[]string{"compat", "kafka-topics", "--list", "--bootstrap-server", broker, "--command-config", config}, "orders", ""},
		{[]string{"compat", "kafka-metadata-quorum", "describe", "--status", "--bootstrap-server", broker, "--command-config", config}, "LeaderId:", ""},
		{[]string{"cluster", "health", "-b", broker, "--command-config", config}, "warning: the certificate of node 1 expires on ", ""},
		{[]string{"cluster", "info", "-b", broker, "--command-config", config, "--metrics", "https://" + metrics}, "ready, active", ""},
		{[]string{"profile", "create", "closed", "-b", broker, "--command-config", config}, "is now the current profile", ""},
		{[]string{"topic", "list"}, "orders", ""},
		{[]string{"topic", "list", "-b", broker}, "", "no broker is reachable"}, // a profile's credentials apply only to its own brokers
		{[]string{"topic", "list", "-b", broker, "-X", "tls.ca=" + trusted}, "", "check the client certificate"},
		{[]string{"topic", "list", "-b", broker, "-X", "tls.enabled=true"}, "", "the certificate of 127.0.0.1 is not trusted"},
	} {
		r := sh.kvorum(t, c.words...)
		if c.fails != "" {
			if r.code == exit.OK || !strings.Contains(r.stderr, c.fails) {
				t.Errorf("%s: got %+v, want an error with %q", strings.Join(c.words, " "), r, c.fails)
			}
		} else if r.code != exit.OK || !strings.Contains(r.stdout, c.want) {
			t.Errorf("%s: got %+v, want %q", strings.Join(c.words, " "), r, c.want)
		}
	}
}

// TestCommandsAuthenticateWithSASL authenticates with each SASL mechanism, as users from the configuration and from the metadata log. An unknown user
// or the wrong mechanism must be rejected.
func TestCommandsAuthenticateWithSASL(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, saslClients(t, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", nil,
		kvorumtest.Property("connection.failed.authentication.delay.ms", "1"))...)
	as := func(user, mechanism string) []string {
		return []string{"-b", broker, "-X", "user=" + user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=" + mechanism}
	}
	file := filepath.Join(t.TempDir(), "client.properties")
	clitest.WriteFile(t, file, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required username=ops password=secret;\n")
	for _, c := range []struct {
		words []string
		fails bool
	}{
		{append([]string{"topic", "create", "orders"}, as("ops", "plain")...), false},
		{append([]string{"topic", "list"}, as("scrambled", "scram-sha-512")...), true},
		{[]string{"compat", "kafka-configs", "--bootstrap-server", broker, "--command-config", file, "--alter", "--entity-type", "users",
			"--entity-name", "scrambled", "--add-config", "SCRAM-SHA-512=[iterations=4096,password=secret]"}, false},
		{append([]string{"topic", "list"}, as("scrambled", "scram-sha-512")...), false},
		{append([]string{"topic", "list"}, as("scrambled", "scram-sha-256")...), true},
		{append([]string{"topic", "list"}, as("scrambled", "plain")...), true},
		{append([]string{"topic", "list"}, as("Ops", "plain")...), true},
		{[]string{"topic", "list", "-b", broker}, true},
	} {
		if r := passwordShell.kvorum(t, c.words...); (r.code != exit.OK) != c.fails || strings.Contains(r.stderr, "=secret") {
			t.Errorf("%s: %+v", strings.Join(c.words, " "), r)
		}
	}
	want := "authentication failed at " + broker + " (Authentication failed: Invalid username or password): check the username"
	if r := passwordShell.kvorum(t, append([]string{"topic", "list"}, as("unknown", "plain")...)...); !strings.Contains(r.stderr, want) {
		t.Errorf("an unknown user: got %+v, want %q", r, want)
	}
}

// TestEmptyOptions checks that empty options, which usually come from unset shell variables, are rejected before any request is sent.
func TestEmptyOptions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ words, want string }{
		{"topic list -X tls.ca=", `-X "tls.ca=" has no value`},
		{"topic list --command-config=", "--command-config must not be empty"},
		{"compat kafka-topics --bootstrap-server 127.0.0.1:0 --list --command-config=", "--command-config must not be empty"},
	} {
		if r := kvorum(t, strings.Fields(c.words)...); r.code == exit.OK || !strings.Contains(r.stderr, c.want) {
			t.Errorf("%s: got %+v, want %q", c.words, r, c.want)
		}
	}
}
