package node

import (
	"crypto/x509/pkix"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kvorum/internal/problem"
	"kvorum/internal/testkit/testcert"
)

// TestRenewedRaftCertificate checks that new connections use the current certificate files unless the files are invalid.
func TestRenewedRaftCertificate(t *testing.T) {
	authority := testcert.New(t, "controllers")
	dir := t.TempDir()
	own, ca := filepath.Join(dir, "raft.pem"), filepath.Join(dir, "raft-ca.pem")
	write := func(path string, content []byte) {
		t.Helper()
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(ca, authority.PEM())
	write(own, testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "first"}, time.Hour)))
	f, err := openRaftFiles(own, own, ca, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	check := f.check(1)
	shows := func(want string) {
		t.Helper()
		check()
		if got := f.current().Certificates[0].Leaf.Subject.CommonName; got != want {
			t.Errorf("got certificate %s, want %s", got, want)
		}
	}
	shows("first")
	write(own, []byte("half of a file"))
	shows("first")
	write(own, testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "the second one"}, time.Hour)))
	shows("the second one")

	next := testcert.New(t, "the next CA of the controllers")
	untrusted := func() bool {
		return slices.ContainsFunc(check(), func(p problem.Problem) bool { return p.Kind == problem.RaftCertificateUntrusted && p.Fails() })
	}
	write(ca, next.PEM())
	for range 2 { // The second check finds the files unchanged.
		if !untrusted() || !f.current().RootCAs.Equal(authority.Pool()) {
			t.Error("a CA file that rejects the controller's certificate must be reported and not used")
		}
	}
	write(own, testcert.PEM(t, next.Issue(t, pkix.Name{CommonName: "third"}, time.Hour)))
	if shows("third"); untrusted() || !f.current().RootCAs.Equal(next.Pool()) {
		t.Error("the old CA is still trusted, although the certificate has been replaced")
	}
}
