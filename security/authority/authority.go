// Package authority creates certificate authorities (CAs) and issues the certificates with which nodes and clients authenticate each other.
package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"kvorum/security/stores"
)

// backdate is how long before its creation a certificate becomes valid. It allows for clock skew, which can reach 14 hours if a clock is mistakenly
// set to local time.
const backdate = 24 * time.Hour

// Pair is a private key and its certificate.
type Pair struct {
	Certificate *x509.Certificate
	Key         crypto.Signer
}

// New creates a self-signed CA that cannot sign intermediate CAs.
func New(name string, now time.Time, life time.Duration) (*Pair, error) {
	return sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-backdate), NotAfter: now.Add(life),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
}

// Issue creates a certificate for a server with the given host names and IP addresses. The certificate is also valid for client authentication, so
// that nodes can connect to each other. If hosts is empty, Issue creates a client-only certificate.
func (a *Pair) Issue(name string, hosts []string, now time.Time, life time.Duration) (*Pair, error) {
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if len(hosts) > 0 {
		c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range hosts {
		if address, err := netip.ParseAddr(host); err == nil {
			c.IPAddresses = append(c.IPAddresses, address.Unmap().AsSlice())
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	return a.certify(c, now, life)
}

// Renew issues a certificate with a new key and the same identity as an earlier certificate from this CA.
func (a *Pair) Renew(earlier *x509.Certificate, now time.Time, life time.Duration) (*Pair, error) {
	if !a.Signed(earlier) {
		return nil, fmt.Errorf("certificate %s was signed by %s, not by %s; a renewal needs the original CA's key, so issue a new certificate to change the CA",
			earlier.Subject, earlier.Issuer, a.Certificate.Subject)
	}
	return a.certify(&x509.Certificate{
		RawSubject: earlier.RawSubject, DNSNames: earlier.DNSNames, IPAddresses: earlier.IPAddresses,
		KeyUsage: earlier.KeyUsage, ExtKeyUsage: earlier.ExtKeyUsage,
	}, now, life)
}

// Signed reports whether c was signed by this CA.
func (a *Pair) Signed(c *x509.Certificate) bool { return c.CheckSignatureFrom(a.Certificate) == nil }

// certify signs a certificate. It caps the expiry at the CA's own, after which the certificate would be rejected anyway.
func (a *Pair) certify(c *x509.Certificate, now time.Time, life time.Duration) (*Pair, error) {
	if !now.Before(a.Certificate.NotAfter) {
		return nil, fmt.Errorf("CA %s expired on %s; create a new one", a.Certificate.Subject, a.Certificate.NotAfter.Format(time.DateOnly))
	}
	c.NotBefore, c.NotAfter = now.Add(-backdate), now.Add(life)
	if c.NotAfter.After(a.Certificate.NotAfter) {
		c.NotAfter = a.Certificate.NotAfter
	}
	return sign(c, a)
}

// sign generates a key and a certificate for it. If by is nil, the certificate is self-signed.
func sign(c *x509.Certificate, by *Pair) (*Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate private key: %w", err)
	}
	if by == nil {
		by = &Pair{c, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, by.Certificate, key.Public(), by.Key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	signed, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parse signed certificate: %w", err)
	}
	return &Pair{signed, key}, nil
}

// Read parses a Pair from PEM. Both arguments may be the same text.
func Read(key, certificate []byte) (*Pair, error) {
	pairs, err := new(stores.Parser).Inline(string(key), string(certificate), "")
	if err != nil {
		return nil, err
	}
	signer, ok := pairs[0].PrivateKey.(crypto.Signer)
	if !ok {
		return nil, errors.New("private key does not support signing")
	}
	return &Pair{pairs[0].Leaf, signer}, nil
}

// CertificatePEM returns the PEM-encoded certificate, without the private key.
func (a *Pair) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Certificate.Raw})
}

// KeyPEM returns the PEM-encoded private key.
func (a *Pair) KeyPEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(a.Key)
	if err != nil {
		return nil, fmt.Errorf("encode private key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}
