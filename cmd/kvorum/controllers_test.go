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

// TestQuorumStatusWithSecuredControllers checks that `quorum status` works with secured controllers for each way of passing credentials, and fails without
// credentials.
func TestQuorumStatusWithSecuredControllers(t *testing.T) {
	t.Parallel()
	authority, dir, at := testcert.New(t, "authority"), t.TempDir(), freeAddress(t)
	trusted, keys, config := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "node.pem"), filepath.Join(dir, "client.properties")
	clitest.WriteFile(t, trusted, string(authority.PEM()))
	clitest.WriteFile(t, keys, string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "node"}, time.Hour))))
	clitest.WriteFile(t, config, fmt.Sprintf("security.protocol=SASL_SSL\nssl.truststore.location=%s\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config=M required username=node password=secret;\n", trusted))
	broker := kvorumtest.Start(t,
		kvorumtest.Property("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+at),
		kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_SSL"),
		kvorumtest.Property("ssl.keystore.location", keys), kvorumtest.Property("ssl.truststore.location", trusted),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("sasl.mechanism.controller.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.controller.plain.sasl.jaas.config",
			`PlainLoginModule required username="node" password="secret" user_node="secret";`),
	)
	sh := newShell(t).with("PASSWORD=secret")
	for _, c := range []struct {
		words string
		code  int
		want  string
	}{
		{"quorum status --bootstrap-controller " + at, exit.Unhealthy, "no controller is reachable"},
		{"quorum status --bootstrap-controller " + at + " --command-config " + config, exit.OK, "leader"},
		{"quorum status --bootstrap-controller " + at + " -X sasl.mechanism=plain -X user=node -X pass=env:PASSWORD -X tls.ca=" + trusted, exit.OK, "leader"},
		{"compat kafka-metadata-quorum --bootstrap-controller " + at + " --command-config " + config + " describe --status", exit.OK, "LeaderId:"},
		{"profile create closed -b " + broker + " --controllers " + at + " --controller-config " + config, exit.OK, "is now the current profile"},
		{"quorum status", exit.OK, "leader"},
		{"quorum status --bootstrap-controller " + at, exit.Unhealthy, "no controller is reachable"}, // a profile's credentials apply only to its own controllers
	} {
		if r := sh.kvorum(t, strings.Fields(c.words)...); r.code != c.code || !strings.Contains(r.stdout+r.stderr, c.want) || strings.Contains(r.stderr, "=secret") {
			t.Errorf("%s: got %+v, want exit status %d and %q", c.words, r, c.code, c.want)
		}
	}
}
