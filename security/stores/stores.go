// Package stores parses the keystore and truststore formats that Kafka supports: PEM, PKCS#12 and JKS. It works on byte slices and does no I/O.
//
//kvorum:pure
package stores

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// Parser parses one store. It skips an entry that Go cannot use, such as a certificate on an unsupported curve, if a usable entry remains. The zero
// value is ready to use.
type Parser struct {
	// Skipped describes the skipped entries. The caller reports them as warnings.
	Skipped []error
}

func (p *Parser) skip(entry string, err error) {
	p.Skipped = append(p.Skipped, fmt.Errorf("%s: %w", entry, err))
}

// explain adds the first skipped entry to an error about a missing key or certificate, because that entry is the likely cause.
func (p *Parser) explain(err error) error {
	if err == nil || len(p.Skipped) == 0 {
		return err
	}
	return fmt.Errorf("%w; skipped %w", err, p.Skipped[0])
}

// appendCertificate appends a certificate if it is usable. Negative serial numbers require the godebug setting in go.mod.
func (p *Parser) appendCertificate(to []*x509.Certificate, name string, der []byte) []*x509.Certificate {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		p.skip("certificate "+name, err)
		return to
	}
	return append(to, c)
}

// format is the encoding of a store.
type format uint8

const (
	formatPEM    format = iota // PEM
	formatPKCS12               // PKCS#12
	formatJKS
)

// These are the magic numbers of Java's binary stores.
var (
	jksMagic   = []byte{0xfe, 0xed, 0xfe, 0xed}
	jceksMagic = []byte{0xce, 0xce, 0xce, 0xce}
)

// detectFormat determines the format from the content. keytool writes PKCS#12 by default, and files often keep their old extension and
// ssl.keystore.type. Java also reads either format for either type.
func detectFormat(content []byte) (format, error) {
	switch {
	case bytes.HasPrefix(content, jksMagic):
		return formatJKS, nil
	case bytes.HasPrefix(content, jceksMagic):
		return 0,
			errors.New("JCEKS stores are not supported; convert the store with: keytool -importkeystore -srckeystore FILE -destkeystore NEW -deststoretype pkcs12")
	case bytes.Contains(decodeText(content), []byte("-----BEGIN ")):
		return formatPEM, nil
	case len(content) > 0 && content[0] == 0x30: // ASN.1 SEQUENCE
		return formatPKCS12, nil
	case len(bytes.TrimSpace(content)) == 0:
		return 0, errors.New("store is empty")
	}
	return 0, errors.New("unrecognized store format: expected PEM, PKCS#12 or JKS")
}

// Keys returns the key pairs in a keystore, each with its chain in leaf-first order. storePassword opens the store, and keyPassword decrypts its
// keys.
func (p *Parser) Keys(content []byte, storePassword, keyPassword string) ([]tls.Certificate, error) {
	kind, err := detectFormat(content)
	if err != nil {
		return nil, err
	}
	switch kind {
	case formatJKS:
		return p.javaKeys(content, storePassword, keyPassword)
	case formatPKCS12:
		return p.pkcs12Keys(content, storePassword, keyPassword)
	}
	return one(p.pemPair(content, content, keyPassword))
}

// Inline returns the key pair for a PEM private key and certificate chain that are given directly in the configuration.
func (p *Parser) Inline(key, chain, keyPassword string) ([]tls.Certificate, error) {
	return one(p.pemPair([]byte(key), []byte(chain), keyPassword))
}

func one(pair tls.Certificate, err error) ([]tls.Certificate, error) {
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{pair}, nil
}

// Trusted returns the certificates in a truststore. As in Java, the integrity check is skipped if there is no password, and the leaf certificate of
// any key pair in the store is trusted.
func (p *Parser) Trusted(content []byte, password string) ([]*x509.Certificate, error) {
	kind, err := detectFormat(content)
	if err != nil {
		return nil, err
	}
	var trusted []*x509.Certificate
	switch kind {
	case formatJKS:
		trusted, err = p.javaTrusted(content, password)
	case formatPKCS12:
		trusted, err = p.pkcs12Trusted(content, password)
	default:
		trusted, err = p.certificates(content)
	}
	if err == nil && len(trusted) == 0 {
		err = p.explain(errors.New("store contains no trusted certificates"))
	}
	return trusted, err
}

// Pool is like Trusted but returns a certificate pool for crypto/tls.
func (p *Parser) Pool(content []byte, password string) (*x509.CertPool, error) {
	trusted, err := p.Trusted(content, password)
	if err != nil {
		return nil, err
	}
	return PoolOf(trusted), nil
}

// PoolOf returns a certificate pool that holds the given certificates.
func PoolOf(trusted []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range trusted {
		pool.AddCert(c)
	}
	return pool
}

// Leaves returns the certificates that identify the owner of a keystore, a PEM chain or a DER certificate. A PEM file needs neither a key nor a
// password.
func (p *Parser) Leaves(content []byte, storePassword, keyPassword string) (leaves []*x509.Certificate, err error) {
	if c, err := x509.ParseCertificate(content); err == nil {
		return []*x509.Certificate{c}, nil
	}
	pairs, err := p.Keys(content, storePassword, keyPassword)
	for _, pair := range pairs {
		leaves = append(leaves, pair.Leaf)
	}
	if kind, formatErr := detectFormat(content); err == nil || formatErr != nil || kind != formatPEM {
		return leaves, err
	}
	chain, err := p.certificates(content)
	if err != nil {
		return nil, err
	}
	if len(p.Skipped) > 0 { // If the skipped certificate is the leaf, its CA would be mistaken for the owner.
		return nil, p.Skipped[0]
	}
	for _, c := range chain {
		if !slices.ContainsFunc(chain, func(other *x509.Certificate) bool {
			return bytes.Equal(other.RawIssuer, c.RawSubject) && !bytes.Equal(other.RawSubject, c.RawSubject)
		}) {
			leaves = append(leaves, c)
		}
	}
	if len(leaves) == 0 {
		return nil, errors.New("no certificate found")
	}
	return leaves, nil
}

var errNoKey = errors.New("no private key found")

// errPassword is the error for a wrong password in every format.
var errPassword = errors.New("incorrect password")

// IsIncorrectPassword reports whether a store could not be read because of its password or its key password.
func IsIncorrectPassword(err error) bool { return errors.Is(err, errPassword) }

// pair combines a key with its certificates. Files can list certificates in any order, but TLS requires the leaf first, followed by each issuer in
// turn.
func pair(key any, certificates []*x509.Certificate) (tls.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return tls.Certificate{}, fmt.Errorf("unsupported private key type %T", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	at := -1
	if ok {
		at = slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	}
	if at < 0 {
		return tls.Certificate{}, fmt.Errorf("none of the %d certificates matches the private key", len(certificates))
	}
	out := tls.Certificate{PrivateKey: key, Leaf: certificates[at]}
	for next := certificates[at]; next != nil; next = issuer(next, certificates) {
		if slices.ContainsFunc(out.Certificate, func(raw []byte) bool { return bytes.Equal(raw, next.Raw) }) {
			break // cross-signed CAs form a cycle
		}
		out.Certificate = append(out.Certificate, next.Raw)
	}
	return out, nil
}

// issuer returns the certificate that signed of. It returns nil if that certificate is missing or of is self-signed.
func issuer(of *x509.Certificate, among []*x509.Certificate) *x509.Certificate {
	if bytes.Equal(of.RawIssuer, of.RawSubject) {
		return nil
	}
	i := slices.IndexFunc(among, func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawSubject, of.RawIssuer) && of.CheckSignatureFrom(c) == nil
	})
	if i < 0 {
		return nil
	}
	return among[i]
}
