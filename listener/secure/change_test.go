package secure

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/config"
	"kvorum/internal/testkit/testcert"
)

// TestCheckStoreChange checks that valid dynamic store changes are accepted and invalid ones are rejected with Apache Kafka's messages.
func TestCheckStoreChange(t *testing.T) {
	authority, other := testcert.New(t, "authority"), testcert.New(t, "other")
	f, dir := newFiles(t, authority, time.Hour), t.TempDir()
	s, files := f.open(t), 0
	file := func(content []byte) string {
		files++
		path := filepath.Join(dir, fmt.Sprint(files))
		write(t, path, content)
		return path
	}
	issued := func(by *testcert.Authority, name string, life time.Duration) string {
		return file(testcert.PEM(t, by.Issue(t, pkix.Name{CommonName: name}, life)))
	}
	nameless := file(testcert.PEM(t, authority.IssueWithoutSAN(t, "broker")))
	const refused = "Invalid value org.apache.kafka.common.config.ConfigException: Validation of dynamic config update of SSLFactory failed: "
	first := s.Config()
	for _, c := range []struct {
		what   string
		change func(*config.TLS)
		nodes  bool
		want   string
	}{
		{"no change", func(*config.TLS) {}, true, ""},
		{"the same names", func(n *config.TLS) { n.Keys.File = issued(authority, "Broker", time.Hour) }, true, ""},
		{"another subject", func(n *config.TLS) { n.Keys.File = issued(authority, "another", time.Hour) }, false,
			"Keystore DistinguishedName does not match:  existing={DN=CN=broker}, new={DN=CN=another}"},
		{"another subject, allowed", func(n *config.TLS) { n.Keys.File, n.AllowDNChanges = issued(authority, "another", time.Hour), true }, true, ""},
		{"fewer names", func(n *config.TLS) { n.Keys.File = nameless }, false,
			"Keystore SubjectAltNames do not match:  existing={SAN=[localhost 127.0.0.1]}, new={SAN=[]}"},
		{"fewer names, allowed", func(n *config.TLS) { n.Keys.File, n.AllowSANChanges = nameless, true }, false, ""},
		{"missing file", func(n *config.TLS) { n.Keys.File += ".gone" }, false, "ssl.keystore.location: stat "},
		{"expired certificate", func(n *config.TLS) { n.Keys.File = issued(authority, "broker", -time.Hour) }, false, "the new certificate expired on"},
		{"another CA on a client listener", func(n *config.TLS) { n.Keys.File = issued(other, "broker", time.Hour) }, false, ""},
		{"another CA on the inter-broker listener", func(n *config.TLS) { n.Keys.File = issued(other, "broker", time.Hour) }, true,
			"the other brokers would reject the new certificate"},
		{"truststore without the brokers' CA", func(n *config.TLS) { n.Trusted.File = file(other.PEM()) }, true, "the new truststore would reject the other brokers"},
		{"truststore with both CAs", func(n *config.TLS) { n.Trusted.File = file(append(authority.PEM(), other.PEM()...)) }, true, ""},
	} {
		next := *f.listener.TLS
		c.change(&next)
		err := s.Check(&next, c.nodes)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasPrefix(err.Error(), refused)) {
			t.Errorf("%s: got %v, want %q", c.what, err, c.want)
		}
	}
	if s.Config() != first {
		t.Error("Check changed the active configuration")
	}
	f.listener.TLS.Trusted = config.Store{}
	if err := f.open(t).Check(&config.TLS{Keys: f.listener.TLS.Keys, Trusted: config.Store{File: f.trust}}, false); err == nil ||
		!strings.Contains(err.Error(), "Cannot add SSL truststore to an existing listener") {
		t.Errorf("adding a truststore: got %v", err)
	}
}

func TestDisabledTruststoreTrustsNothingUntilItIsReplaced(t *testing.T) {
	f := newFiles(t, testcert.New(t, "authority"), time.Hour)
	s, disabled := f.open(t), *f.listener.TLS
	disabled.Trusted = config.Store{Disabled: true}
	if err := s.Renew(&disabled); err != nil || !s.Config().ClientCAs.Equal(x509.NewCertPool()) {
		t.Errorf("the listener still trusts a CA: %v", err)
	}
	if err := s.Check(f.listener.TLS, true); err != nil {
		t.Error(err)
	}
}

// TestRenew checks that Renew immediately activates new stores or reloads the current ones, and that invalid stores change nothing.
func TestRenew(t *testing.T) {
	authority := testcert.New(t, "authority")
	f := newFiles(t, authority, time.Hour)
	s := f.open(t)
	shown := func() string { return s.Config().Certificates[0].Leaf.Subject.CommonName }
	issue := func(name string, life time.Duration) []byte {
		return testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: name}, life))
	}

	write(t, f.keys, issue("the same file", time.Hour))
	if err := s.Renew(f.listener.TLS); err != nil || shown() != "the same file" {
		t.Errorf("serving certificate %s, %v", shown(), err)
	}
	next := *f.listener.TLS
	next.Keys.File = f.keys + ".next"
	write(t, next.Keys.File, issue("another file", time.Hour))
	if err := s.Renew(&next); err != nil || shown() != "another file" {
		t.Errorf("serving certificate %s, %v", shown(), err)
	}
	write(t, f.keys, issue("expired", -time.Hour))
	if err := s.Renew(f.listener.TLS); err == nil || shown() != "another file" {
		t.Errorf("serving certificate %s, %v", shown(), err)
	}
	write(t, next.Keys.File, issue("that file again", time.Hour))
	if s.poll([32]byte{}); shown() != "that file again" {
		t.Errorf("serving certificate %s; the current file was not polled", shown())
	}
	inline := next
	pem := string(issue("the settings", time.Hour))
	inline.Keys = config.Store{Key: pem, PEM: pem}
	if err := s.Renew(&inline); err != nil || shown() != "the settings" || s.Config().ClientAuth != tls.RequireAndVerifyClientCert {
		t.Errorf("serving certificate %s, %v", shown(), err)
	}
}

// TestPasswordsChange checks that new authentications use the changed passwords.
func TestPasswordsChange(t *testing.T) {
	all := logins(t, nil, nil)
	all.SetPasswords(map[string]string{"ops": "changed"})
	for password, right := range map[string]bool{"secret": false, "changed": true} {
		if _, in, err := authenticate(all.New(), user("ops", password)); (err == nil && in != nil) != right {
			t.Errorf("%s: %+v, %v", password, in, err)
		}
	}
}
