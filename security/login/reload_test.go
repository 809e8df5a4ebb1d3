package login

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvorum/internal/testkit/testcert"
)

// TestTruststoreIsReloaded checks that a long-running client trusts the current CA file, and keeps the previous CAs while the file is invalid.
func TestTruststoreIsReloaded(t *testing.T) {
	first, second := testcert.New(t, "first"), testcert.New(t, "second")
	file := filepath.Join(t.TempDir(), "ca.pem")
	written := time.Now().Add(-time.Hour)
	hold := func(content []byte) {
		t.Helper()
		written = written.Add(time.Second) // files written at the same instant would look unchanged
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, written, written); err != nil {
			t.Fatal(err)
		}
	}
	hold(first.PEM())
	s, err := NewReloading(map[string]string{"security.protocol": "SSL", "ssl.truststore.location": file})
	if err != nil {
		t.Fatal(err)
	}
	as := s.Bearer(func() string { return "" }) // derived settings reload the same files
	trusts := func(a *testcert.Authority, want bool) {
		t.Helper()
		pair := a.Issue(t, pkix.Name{CommonName: "node"}, time.Hour)
		err := as.TLS("127.0.0.1").VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{pair.Leaf}})
		if (err == nil) != want {
			t.Errorf("trusted = %t, want %t: %v", err == nil, want, err)
		}
	}
	trusts(first, true)
	trusts(second, false)
	hold(second.PEM())
	trusts(first, false)
	trusts(second, true)
	hold([]byte("half a file"))
	trusts(second, true)
	hold(first.PEM())
	trusts(first, true)
}
