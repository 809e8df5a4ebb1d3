package security_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/security/expiry"
)

var expiryNow = time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)

// issue returns a certificate that is valid for 1,000 days, and expires the given number of days from now. A name always has the same key.
func issue(t *testing.T, name, issuer string, days int) *x509.Certificate {
	t.Helper()
	key := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: expiryNow.AddDate(0, 0, days-1000), NotAfter: expiryNow.AddDate(0, 0, days),
		IsCA: name != "node", BasicConstraintsValid: true,
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, key(name).Public(), key(issuer))
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(raw)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestProblems(t *testing.T) {
	type list = []*x509.Certificate
	leaf := func(days int) *x509.Certificate { return issue(t, "node", "ca", days) }
	root := func(name string, days int) *x509.Certificate { return issue(t, name, name, days) }
	ca := root("ca", 900)
	for name, c := range map[string]struct {
		chain, trusted list
		validDays      int
		want           string
	}{
		"valid":           {list{leaf(31)}, list{ca}, 31, ""},
		"expiring":        {list{leaf(2)}, list{ca}, 2, "warning: the certificate of node 1 expires on 2030-01-12 (CN=node in keys)"},
		"expired":         {list{leaf(-1)}, nil, -1, "the certificate of node 1 expired on 2030-01-09 (CN=node in keys)"},
		"not valid yet":   {list{leaf(1001)}, list{ca}, 900, "the certificate of node 1 is not valid until 2030-01-11 00:00:00 UTC (CN=node in keys)"},
		"expired CA":      {list{leaf(90)}, list{root("ca", -1)}, -1, "the CA certificate of node 1 expired on 2030-01-09 (CN=ca in trust)"},
		"renewed CA":      {list{leaf(90), root("ca", -1)}, list{root("ca", -1), ca}, 90, ""},
		"postdated CA":    {list{leaf(90)}, list{ca, root("ca", 1001)}, 90, ""},
		"cross-signed CA": {list{leaf(90), issue(t, "ca", "old", -1)}, list{ca}, 90, ""},
		"self-signed":     {list{root("node", 2)}, list{root("node", 2)}, 2, "warning: the certificate of node 1 expires on 2030-01-12 (CN=node in keys)"},
		"long-expired CA": {list{leaf(90)}, list{ca, root("old", -40)}, 90, ""},
		"intermediate CA": {
			list{leaf(90), issue(t, "ca", "root", 2)}, nil, 2, "warning: the CA certificate of node 1 expires on 2030-01-12 (CN=ca in keys)",
		},
		"cross-signed CA without a truststore": {
			list{leaf(90), issue(t, "ca", "root", 900), issue(t, "root", "old", -1)}, nil, -1,
			"warning: the CA certificate of node 1 expired on 2030-01-09 (CN=root in keys)",
		},
		"expired issuer without a truststore": {
			list{leaf(90), issue(t, "ca", "root", -1)}, nil, -1, "the CA certificate of node 1 expired on 2030-01-09 (CN=ca in keys)",
		},
		"clients' CA": {
			list{leaf(90)}, list{ca, root("clients", 2)}, 90, "warning: a trusted CA certificate of node 1 expires on 2030-01-12 (CN=clients in trust)",
		},
		"no valid CA left": {
			list{leaf(90)}, list{root("old", -40)}, 90, "warning: a trusted CA certificate of node 1 expired on 2029-12-01 (CN=old in trust)",
		},
	} {
		pair := tls.Certificate{Leaf: c.chain[0]}
		for _, one := range c.chain {
			pair.Certificate = append(pair.Certificate, one.Raw)
		}
		in := expiry.Inspect(expiry.Stores{Pairs: []tls.Certificate{pair}, Trusted: c.trusted, Keystore: "keys", Truststore: "trust"})
		var got strings.Builder
		for _, p := range in.Problems(1, expiry.Listeners, expiryNow) {
			fmt.Fprint(&got, map[bool]string{false: "warning: "}[p.Fails()], p.Summary)
		}
		if got.String() != c.want || !in.ValidUntil().Equal(expiryNow.AddDate(0, 0, c.validDays)) {
			t.Errorf("%s: got %q, valid until %v; want %q, valid for %d days", name, &got, in.ValidUntil(), c.want, c.validDays)
		}
	}
}
