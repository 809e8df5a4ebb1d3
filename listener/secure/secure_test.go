package secure

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/config"
	"kvorum/internal/testkit/testcert"
)

// files holds the store files and the log of a listener.
type files struct {
	listener    config.Listener
	keys, trust string
	log         bytes.Buffer
}

func write(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

func newFiles(t *testing.T, authority *testcert.Authority, life time.Duration) *files {
	t.Helper()
	dir := t.TempDir()
	f := &files{keys: filepath.Join(dir, "keys.pem"), trust: filepath.Join(dir, "ca.pem")}
	write(t, f.keys, testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, life)))
	write(t, f.trust, authority.PEM())
	f.listener = config.Listener{Name: "CLIENTS", TLS: &config.TLS{
		Keys: config.Store{File: f.keys}, Trusted: config.Store{File: f.trust}, MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13,
		ClientAuth: config.RequiredClientAuth, Principals: "RULE:CN=([^,]*).*/$1/",
	}}
	return f
}

func (f *files) open(t *testing.T) *Server {
	t.Helper()
	s, err := Open(&f.listener, slog.New(slog.NewTextHandler(&f.log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPrincipals(t *testing.T) {
	authority := testcert.New(t, "authority")
	s := newFiles(t, authority, time.Hour).open(t)
	state := func(subject pkix.Name) *tls.ConnectionState {
		return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{authority.Issue(t, subject, time.Hour).Leaf}}
	}
	if who, err := s.Principal(state(pkix.Name{CommonName: "orders", Organization: []string{"shop"}})); err != nil || who.Name != "orders" {
		t.Errorf("got principal %v, %v", who, err)
	}
	_, err := s.Principal(state(pkix.Name{Organization: []string{"shop"}}))
	if err == nil || !strings.Contains(err.Error(), `no rule that matches the certificate subject "O=shop"`) ||
		!strings.HasSuffix(err.Error(), " RULE:CN=([^,]*).*/$1/") {
		t.Errorf("without a matching rule: got %v", err)
	}
	if who, err := s.Principal(&tls.ConnectionState{}); err != nil || who.Name != "ANONYMOUS" {
		t.Errorf("without a certificate: got principal %v, %v", who, err)
	}
}

// TestClientAuthWithoutTruststoreWarns checks the warning for a listener that requests client certificates and has no truststore.
func TestClientAuthWithoutTruststoreWarns(t *testing.T) {
	const warning = "any CA that this machine trusts"
	f := newFiles(t, testcert.New(t, "authority"), time.Hour)
	f.open(t)
	if strings.Contains(f.log.String(), warning) {
		t.Error("got a warning although a truststore is configured")
	}
	f.listener.TLS.Trusted = config.Store{}
	f.open(t)
	if !strings.Contains(f.log.String(), warning) {
		t.Errorf("missing warning in log: %s", &f.log)
	}
}

// TestCertificateHostMismatchWarns checks the warning for a certificate that does not match the advertised host, unless hostname verification is
// disabled.
func TestCertificateHostMismatchWarns(t *testing.T) {
	f := newFiles(t, testcert.New(t, "authority"), time.Hour)
	for _, c := range []struct {
		host    string
		anyHost bool
		warns   bool
	}{{"localhost", false, false}, {"127.0.0.1", false, false}, {"", false, false}, {"broker1.example.com", true, false}, {"broker1.example.com", false, true}} {
		f.log.Reset()
		f.listener.Advertised.Host, f.listener.TLS.SkipHostnameCheck = c.host, c.anyHost
		f.open(t)
		if strings.Contains(f.log.String(), "does not match the host in advertised.listeners") != c.warns {
			t.Errorf("%+v: %s", c, &f.log)
		}
	}
}

// TestChangedFiles checks that valid changes are loaded. An invalid change is logged once, and the previous certificates stay in use.
func TestChangedFiles(t *testing.T) {
	authority := testcert.New(t, "authority")
	f := newFiles(t, authority, time.Hour)
	s := f.open(t)
	var rejected [sha256.Size]byte
	first := s.Config()
	if rejected = s.poll(rejected); s.Config() != first {
		t.Fatal("unchanged files were reloaded")
	}
	pair := testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, 2*time.Hour))
	for what, content := range map[string][]byte{
		"a truncated file": pair[:len(pair)/2], "nothing": nil, "a CA certificate instead of a key": authority.PEM(),
		"the certificate of another key": append(pair[:bytes.Index(pair, []byte("-----BEGIN CERT"))], authority.PEM()...),
		"an expired certificate":         testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, -time.Hour)),
	} {
		write(t, f.keys, content)
		f.log.Reset()
		for range 3 {
			rejected = s.poll(rejected)
		}
		if s.Config() != first || strings.Count(f.log.String(), "rejected changed TLS certificates") != 1 {
			t.Errorf("%s was loaded, or was not logged exactly once: %s", what, f.log.String())
		}
	}
	if err := os.Remove(f.keys); err != nil {
		t.Fatal(err)
	}
	f.log.Reset()
	for polls, warnings := range []int{0, 1, 1} { // the first failure may be a file that is being replaced
		if rejected = s.poll(rejected); s.Config() != first || strings.Count(f.log.String(), "failed to reload TLS certificates") != warnings {
			t.Errorf("missing file: configuration changed or wrong number of warnings at poll %d: %s", polls, f.log.String())
		}
	}
	reported := func() bool { return strings.Contains(fmt.Sprint(s.Problems(1)), "cannot reload its certificates") }
	if !reported() {
		t.Errorf("the missing file is not among the problems: %v", s.Problems(1))
	}
	write(t, f.keys, testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "broker"}, 2*time.Hour)))
	if s.poll(rejected); s.Config() == first || reported() || time.Until(s.Expiry()) < time.Hour {
		t.Errorf("the new certificate was not loaded: %s", f.log.String())
	}
}

// TestInvalidStores checks that the error names the listener, the config and the file.
func TestInvalidStores(t *testing.T) {
	f := newFiles(t, testcert.New(t, "authority"), time.Hour)
	for _, c := range []struct {
		change func(*config.TLS)
		want   string
	}{
		{func(s *config.TLS) { s.Keys.File += ".gone" }, "listener CLIENTS: ssl.keystore.location: "},
		{func(s *config.TLS) { s.Keys.File = f.trust }, "listener CLIENTS: ssl.keystore.location=" + f.trust + ": no private key found"},
		{func(s *config.TLS) { s.Keys = config.Store{Key: "k", PEM: "c"} }, "listener CLIENTS: ssl.keystore.key: no private key found"},
		{func(s *config.TLS) { s.Trusted = config.Store{PEM: "c"} }, "listener CLIENTS: ssl.truststore.certificates: unrecognized store format"},
		{func(s *config.TLS) { s.Principals = "RULE:a" }, "ssl.principal.mapping.rules: "},
	} {
		settings := *f.listener.TLS
		c.change(&settings)
		if _, err := Open(&config.Listener{Name: "CLIENTS", TLS: &settings}, slog.New(slog.DiscardHandler)); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("got error %v, want prefix %s", err, c.want)
		}
	}
}

func TestNodesListenerRejectsStoresThatRejectItsOwnCertificate(t *testing.T) {
	old, next := testcert.New(t, "authority"), testcert.New(t, "authority")
	f := newFiles(t, old, time.Hour)
	s, err := OpenForNodes(&f.listener, slog.New(slog.NewTextHandler(&f.log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	renewed := testcert.PEM(t, next.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour))
	original, _ := os.ReadFile(f.keys)
	var rejected [sha256.Size]byte
	for _, c := range []struct {
		what        string
		keys, trust []byte
		loaded      bool
	}{
		{"only the CA is replaced", original, next.PEM(), false},
		{"only the certificate is replaced", renewed, old.PEM(), false},
		{"the new CA is added", original, append(old.PEM(), next.PEM()...), true},
		{"the certificate is replaced", renewed, append(old.PEM(), next.PEM()...), true},
		{"the old CA is removed", renewed, next.PEM(), true},
		{"both are replaced together", original, old.PEM(), true},
	} {
		before := s.Config()
		f.log.Reset()
		write(t, f.keys, c.keys)
		write(t, f.trust, c.trust)
		rejected = s.poll(s.poll(rejected))
		renewErr := s.Renew(f.listener.TLS)
		reported := strings.Contains(fmt.Sprint(s.Problems(1)), "no longer accept the node's own certificate")
		if loaded := s.Config() != before; loaded != c.loaded || reported == loaded || (renewErr == nil) != loaded || strings.Count(f.log.String(), "\n") != 1 {
			t.Errorf("%s: loaded %v, reported %v, Renew returned %v, log: %s", c.what, loaded, reported, renewErr, &f.log)
		}
	}
}

func TestClientsListenerCanStopTrustingItsOwnCA(t *testing.T) {
	f := newFiles(t, testcert.New(t, "nodes"), time.Hour)
	s, clients := f.open(t), testcert.New(t, "clients")
	write(t, f.trust, clients.PEM())
	s.poll([sha256.Size]byte{})
	if !s.Config().ClientCAs.Equal(clients.Pool()) || !strings.Contains(f.log.String(), "no longer accepts the listener's own certificate") {
		t.Errorf("the truststore must be loaded with a warning: %s", &f.log)
	}
}

func TestRejectedStoresAreLoadedWhenThePreviousCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFiles(t, testcert.New(t, "old"), time.Hour)
		s, err := OpenForNodes(&f.listener, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		first := s.Config()
		write(t, f.keys, testcert.PEM(t, testcert.New(t, "next").Issue(t, pkix.Name{CommonName: "broker"}, 3*time.Hour)))
		rejected := s.poll([sha256.Size]byte{})
		if s.Config() != first {
			t.Fatal("the untrusted certificate was loaded")
		}
		time.Sleep(2 * time.Hour)
		if s.poll(rejected); s.Config() == first {
			t.Error("the listener kept its expired certificate")
		}
	})
}
