package stores_test

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"kvorum/security/authority"
	"kvorum/security/stores"
)

func TestOnlyALossOfTrustInTheOwnCertificateIsRejected(t *testing.T) {
	now := time.Now()
	must := func(p *authority.Pair, err error) *authority.Pair {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	ca, other := must(authority.New("ca", now, time.Hour)), must(authority.New("ca", now, time.Hour))
	expiredCA := *ca.Certificate
	expiredCA.NotAfter = now.Add(-time.Minute)
	config := func(life time.Duration, trusted *x509.Certificate) *tls.Config {
		leaf := must(ca.Issue("node", nil, now, life)).Certificate
		return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, Leaf: leaf}}, RootCAs: stores.PoolOf([]*x509.Certificate{trusted})}
	}
	trusting, untrusting, expired := config(time.Hour, ca.Certificate), config(time.Hour, other.Certificate), config(-time.Minute, ca.Certificate)
	for name, c := range map[string]struct {
		previous, next *tls.Config
		rejected       bool
	}{
		"another CA with the same subject":     {trusting, untrusting, true},
		"an expired copy of the CA":            {trusting, config(time.Hour, &expiredCA), true},
		"a renewed certificate":                {trusting, config(time.Minute, ca.Certificate), false},
		"an expired certificate":               {trusting, expired, false},
		"the previous certificate has expired": {expired, untrusting, false},
		"only the peers' CAs were trusted":     {untrusting, untrusting, false},
	} {
		if err := stores.CheckOwnCertificate(c.previous, c.next); (err != nil) != c.rejected {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
