package console

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/config"
)

// noBroker returns access to a server that is not a Kafka broker.
func noBroker(t *testing.T) admin.Access {
	t.Helper()
	s := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(s.Close)
	return admin.Access{Brokers: []string{s.Listener.Addr().String()}, Timeout: time.Second}
}

// TestExpiredCertificateIsRejected checks that neither an existing connection nor an existing session outlives the certificate.
func TestExpiredCertificateIsRejected(t *testing.T) {
	now := time.Now()
	watcher := noBroker(t)
	c := New(Options{Login: []string{config.ScramSHA512}, Watcher: &watcher, CertPrincipal: func(*http.Request) (string, error) { return "User:anna", nil }})
	for left, want := range map[time.Duration]string{time.Hour: "User:anna", -time.Hour: ""} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{NotAfter: now.Add(left)}}}
		if principal, err := c.certPrincipal(r); principal != want || (err == nil) != (want != "") {
			t.Errorf("certificate with %v left: got principal %q, %v", left, principal, err)
		}
	}
	s := c.delegated("User:anna", now)
	if err := s.credential.renew(t.Context(), now.Add(time.Second)); !errors.Is(err, errSessionExpired) {
		t.Errorf("session with an expired certificate: got %v", err)
	}
}

// TestDelegationTokenOutlivesFailedRenewal checks that the current token is used until it expires if no new token can be created.
func TestDelegationTokenOutlivesFailedRenewal(t *testing.T) {
	now := time.Now()
	d := &delegated{as: noBroker(t), owner: "User:anna", lease: newLease(now, delegatedLife)}
	if err := d.renew(t.Context(), now.Add(delegatedLife-time.Second)); err != nil {
		t.Errorf("valid token: got %v", err)
	}
	if err := d.renew(t.Context(), now.Add(delegatedLife+time.Minute)); err == nil || errors.Is(err, errSessionExpired) {
		t.Errorf("expired token: got %v", err)
	}
}
