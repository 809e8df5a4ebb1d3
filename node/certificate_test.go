package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"testing"
	"time"
)

// TestValidUntil checks that a certificate is valid only as long as its CA, and that one valid CA is enough.
func TestValidUntil(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	for _, c := range []struct {
		own         time.Duration
		authorities []time.Duration // all with the same key
		want        time.Duration
	}{
		{time.Hour, []time.Duration{2 * time.Hour}, time.Hour},
		{2 * time.Hour, []time.Duration{time.Hour}, time.Hour},
		{3 * time.Hour, []time.Duration{time.Hour, 2 * time.Hour}, 2 * time.Hour},
		{-time.Hour, []time.Duration{time.Hour}, -time.Hour},
	} {
		roots := x509.NewCertPool()
		key := newKey(t)
		var authority *x509.Certificate
		for _, end := range c.authorities {
			authority = certificate(t, now.Add(end), nil, key, key)
			roots.AddCert(authority)
		}
		own := certificate(t, now.Add(c.own), authority, newKey(t), key)
		got := validUntil(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{own.Raw}, Leaf: own}}})
		if !got.Equal(now.Add(c.want)) {
			t.Errorf("%v: got expiry after %v", c, got.Sub(now))
		}
	}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// certificate creates a certificate for key. If authority is nil, it creates a self-signed CA certificate.
func certificate(t *testing.T, end time.Time, authority *x509.Certificate, key, by *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(end.Unix()), Subject: pkix.Name{CommonName: "controllers"},
		NotBefore: end.Add(-24 * time.Hour), NotAfter: end, IsCA: authority == nil, BasicConstraintsValid: true,
	}
	if authority == nil {
		authority = template
	} else {
		template.Subject.CommonName = "controller 1"
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, authority, &key.PublicKey, by)
	if err != nil {
		t.Fatal(err)
	}
	created, err := x509.ParseCertificate(raw)
	if err != nil {
		t.Fatal(err)
	}
	return created
}
