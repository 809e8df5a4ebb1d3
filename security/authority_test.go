package security_test

import (
	"crypto"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/security/authority"
)

const day = 24 * time.Hour

var now = time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC)

func must(t *testing.T) func(*authority.Pair, error) *authority.Pair {
	t.Helper()
	return func(p *authority.Pair, err error) *authority.Pair {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
}

// TestCertificateValidity checks that a certificate is valid only for its hosts, its usage and its lifetime, and only if its CA is trusted.
func TestCertificateValidity(t *testing.T) {
	a, other := must(t)(authority.New("ours", now, 3650*day)), must(t)(authority.New("ours", now, 3650*day))
	node := must(t)(a.Issue("node-1", []string{"10.0.0.1", "::ffff:10.0.0.2", "node1.example"}, now, 365*day))
	client := must(t)(a.Issue("orders", nil, now, 365*day))
	signedByClient := must(t)(client.Issue("node-2", []string{"10.0.0.1"}, now, 365*day))
	asServer, asClient := x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	for _, c := range []struct {
		what  string
		who   *authority.Pair
		by    *authority.Pair
		host  string
		as    x509.ExtKeyUsage
		at    time.Time
		valid bool
	}{
		{"a node by its address", node, a, "10.0.0.1", asServer, now, true},
		{"a node by its second address", node, a, "10.0.0.2", asServer, now, true},
		{"a node by its name", node, a, "node1.example", asServer, now, true},
		{"a node by another name", node, a, "node2.example", asServer, now, false},
		{"a node that connects to others", node, a, "", asClient, now, true},
		{"a client", client, a, "", asClient, now, true},
		{"a client that poses as a node", client, a, "", asServer, now, false},
		{"a certificate signed by a client", signedByClient, a, "10.0.0.1", asServer, now, false},
		{"another CA with the same name", node, other, "10.0.0.1", asServer, now, false},
		{"a clock that is behind", client, a, "", asClient, now.Add(-14 * time.Hour), true},
		{"the last day", client, a, "", asClient, now.Add(364 * day), true},
		{"the day after", client, a, "", asClient, now.Add(366 * day), false},
	} {
		trusted, between := x509.NewCertPool(), x509.NewCertPool()
		trusted.AddCert(c.by.Certificate)
		between.AddCert(client.Certificate)
		_, err := c.who.Certificate.Verify(x509.VerifyOptions{
			Roots: trusted, Intermediates: between, DNSName: c.host, KeyUsages: []x509.ExtKeyUsage{c.as}, CurrentTime: c.at,
		})
		if (err == nil) != c.valid {
			t.Errorf("%s: got %v, want valid = %v", c.what, err, c.valid)
		}
	}
}

// TestRenew checks that a renewed certificate has a new key, keeps its identity, and does not outlive its CA.
func TestRenew(t *testing.T) {
	a := must(t)(authority.New("ours", now, 400*day))
	first := must(t)(a.Issue("node-1", []string{"10.0.0.1", "node1.example"}, now, 365*day))
	later := now.Add(300 * day)
	next := must(t)(a.Renew(first.Certificate, later, 365*day))
	c, was := next.Certificate, first.Certificate
	if c.Subject.String() != was.Subject.String() || !slices.Equal(c.DNSNames, was.DNSNames) || !c.IPAddresses[0].Equal(was.IPAddresses[0]) ||
		!slices.Equal(c.ExtKeyUsage, was.ExtKeyUsage) || c.SerialNumber.Cmp(was.SerialNumber) == 0 || !c.NotAfter.Equal(a.Certificate.NotAfter) {
		t.Errorf("renewing %+v produced %+v", was, c)
	}
	if public, ok := next.Key.Public().(interface{ Equal(crypto.PublicKey) bool }); ok && public.Equal(first.Key.Public()) {
		t.Error("the key was reused")
	}
	other := must(t)(authority.New("another", now, 400*day))
	for want, renew := range map[string]func() (*authority.Pair, error){
		"was signed by CN=ours, not by CN=another": func() (*authority.Pair, error) { return other.Renew(was, later, day) },
		"CA CN=ours expired on":                    func() (*authority.Pair, error) { return a.Renew(was, now.Add(401*day), day) },
	} {
		if _, err := renew(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
}

// TestRead checks that a key and certificate round-trip, from one text or from two.
func TestRead(t *testing.T) {
	a := must(t)(authority.New("ours", now, day))
	key, err := a.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	both := append(slices.Clone(key), a.CertificatePEM()...)
	for _, text := range [][2][]byte{{key, a.CertificatePEM()}, {both, both}} {
		if p, err := authority.Read(text[0], text[1]); err != nil || !p.Certificate.Equal(a.Certificate) {
			t.Errorf("%v, %v", p, err)
		}
	}
	if _, err := authority.Read(key, must(t)(authority.New("another", now, day)).CertificatePEM()); err == nil {
		t.Error("a key that does not match the certificate was accepted")
	}
}
