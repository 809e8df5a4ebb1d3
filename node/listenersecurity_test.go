package node_test

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/internal/testkit/testcert"
)

// TestDynamicListenerSecurity checks that certificate and password updates for a listener apply by the time of the response, including a changed file
// that is set again under the same path. An update that would lock out the brokers must be rejected.
func TestDynamicListenerSecurity(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	authority, dir := testcert.New(t, "authority"), t.TempDir()
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	issued := func(by *testcert.Authority, name string) []byte {
		return testcert.PEM(t, by.Issue(t, pkix.Name{CommonName: name}, time.Hour))
	}
	const keys, users = "listener.name.plaintext.ssl.keystore.location", "listener.name.plaintext.plain.sasl.jaas.config"
	line := func(password string) string {
		return `PlainLoginModule required username="node" password="` + password + `" user_node="` + password + `";`
	}
	address, stop := run(t, combined(t, "listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT",
		"ssl.keystore.location="+write("first.pem", issued(authority, "first")), "ssl.truststore.location="+write("ca.pem", authority.PEM()),
		"ssl.allow.dn.changes=true", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", users+"="+line("old")))
	reach := &tls.Config{RootCAs: authority.Pool()}
	as := func(password string) *kgo.Client {
		return client(t, address, kgo.DialTLSConfig(reach), kgo.SASL(plain.Auth{User: "node", Pass: password}.AsMechanism()))
	}
	presented := func() string {
		t.Helper()
		conn, err := (&tls.Dialer{Config: reach}).DialContext(ctx, "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	c := as("old")
	second := filepath.Join(dir, "second.pem")
	for _, name := range []string{"second", "third"} { // same path both times
		write("second.pem", issued(authority, name))
		if err := setBroker(ctx, t, c, "1", keys, &second); err != nil || presented() != name {
			t.Errorf("got certificate %s, want %s: %v", presented(), name, err)
		}
	}
	untrusted := write("stranger.pem", issued(testcert.New(t, "another"), "stranger"))
	if err := setBroker(ctx, t, c, "1", keys, &untrusted); err != kerr.InvalidRequest || presented() != "third" {
		t.Errorf("got certificate %s after an update to an untrusted one: %v", presented(), err)
	}
	changed := line("new")
	if err := setBroker(ctx, t, c, "1", users, &changed); err != nil {
		t.Error(err)
	}
	if err := as("new").Ping(ctx); err != nil {
		t.Errorf("with the new password: %v", err)
	}
	if err := as("old").Ping(ctx); err == nil {
		t.Error("the old password is still accepted")
	}
	if err := setBroker(ctx, t, as("new"), "1", keys, nil); err != nil || presented() != "first" {
		t.Errorf("got certificate %s, want the one from server.properties: %v", presented(), err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
