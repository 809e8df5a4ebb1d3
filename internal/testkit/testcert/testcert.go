// Package testcert creates CAs and certificates for tests.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"testing"
	"time"
)

// Authority is a CA that signs certificates.
type Authority struct {
	Certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// New creates a CA.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	a := &Authority{}
	template := template(pkix.Name{CommonName: name}, 48*time.Hour)
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
	a.Certificate, a.key = sign(t, template, template, nil)
	return a
}

// Issue creates a server and client key pair for 127.0.0.1, localhost and any additional addresses. The certificate expires after life; if life is
// negative, it has already expired.
func (a *Authority) Issue(t testing.TB, subject pkix.Name, life time.Duration, more ...net.IP) tls.Certificate {
	t.Helper()
	template := template(subject, life)
	template.DNSNames, template.IPAddresses = []string{"localhost"}, append([]net.IP{net.IPv4(127, 0, 0, 1)}, more...)
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	leaf, key := sign(t, template, a.Certificate, a.key)
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

// IssueWithoutSAN creates a certificate that has the hostname only in its common name, as keytool does by default, plus the given IP addresses.
func (a *Authority) IssueWithoutSAN(t testing.TB, host string, addresses ...net.IP) tls.Certificate {
	t.Helper()
	template := template(pkix.Name{CommonName: host}, time.Hour)
	template.IPAddresses = addresses
	leaf, key := sign(t, template, a.Certificate, a.key)
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

// Pool returns a certificate pool that trusts the CA.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.Certificate)
	return pool
}

// PEM returns the CA certificate in PEM format.
func (a *Authority) PEM() []byte { return block("CERTIFICATE", a.Certificate.Raw) }

// PEM returns a key pair in the format of a PEM key store.
func PEM(t testing.TB, pair tls.Certificate) []byte {
	t.Helper()
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return append(block("PRIVATE KEY", key), block("CERTIFICATE", pair.Certificate[0])...)
}

func block(label string, content []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: label, Bytes: content})
}

func template(subject pkix.Name, life time.Duration) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: subject,
		NotBefore: time.Now().Add(-24 * time.Hour), NotAfter: time.Now().Add(life), KeyUsage: x509.KeyUsageDigitalSignature,
	}
}

// sign creates a certificate with a new key. If signer is nil, the certificate is self-signed.
func sign(t testing.TB, template, parent *x509.Certificate, signer *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if signer == nil {
		signer = key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return certificate, key
}
