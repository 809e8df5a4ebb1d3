// Package stores parses the keystore and truststore formats that Kafka supports: PEM, PKCS#12 and JKS. It works on byte slices and does no I/O.
package stores

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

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
	case bytes.Contains(content, []byte("-----BEGIN ")):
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
func Keys(content []byte, storePassword, keyPassword string) ([]tls.Certificate, error) {
	kind, err := detectFormat(content)
	if err != nil {
		return nil, err
	}
	switch kind {
	case formatJKS:
		return javaKeys(content, storePassword, keyPassword)
	case formatPKCS12:
		key, first, rest, err := pkcs12.DecodeChain(content, storePassword)
		if err != nil {
			return nil, pkcs12Error(err)
		}
		return one(pair(key, append([]*x509.Certificate{first}, rest...)))
	}
	return one(pemPair(content, content, keyPassword))
}

// Inline returns the key pair for a PEM private key and certificate chain that are given directly in the configuration.
func Inline(key, chain, keyPassword string) ([]tls.Certificate, error) {
	return one(pemPair([]byte(key), []byte(chain), keyPassword))
}

func one(pair tls.Certificate, err error) ([]tls.Certificate, error) {
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{pair}, nil
}

// Trusted returns the certificates in a truststore. As in Java, the integrity check is skipped if there is no password, and the leaf certificate of
// any key pair in the store is trusted.
func Trusted(content []byte, password string) ([]*x509.Certificate, error) {
	kind, err := detectFormat(content)
	if err != nil {
		return nil, err
	}
	var trusted []*x509.Certificate
	switch kind {
	case formatJKS:
		trusted, err = javaTrusted(content, password)
	case formatPKCS12:
		trusted, err = pkcs12Trusted(content, password)
	default:
		trusted, err = certificates(content)
	}
	if err == nil && len(trusted) == 0 {
		err = errors.New("store contains no trusted certificates")
	}
	return trusted, err
}

// Pool is like Trusted but returns a certificate pool for crypto/tls.
func Pool(content []byte, password string) (*x509.CertPool, error) {
	trusted, err := Trusted(content, password)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		pool.AddCert(c)
	}
	return pool, nil
}

func pkcs12Trusted(content []byte, password string) ([]*x509.Certificate, error) {
	trusted, err := pkcs12.DecodeTrustStore(content, password)
	if err == nil || errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return trusted, pkcs12Error(err)
	}
	if key, first, rest, keyErr := pkcs12.DecodeChain(content, password); keyErr == nil {
		all := append([]*x509.Certificate{first}, rest...)
		p, err := pair(key, all)
		if err != nil {
			return nil, err
		}
		return append([]*x509.Certificate{p.Leaf}, importedCertificates(p.Certificate, all)...), nil
	}
	return nil, fmt.Errorf("%w; import the certificates with keytool -importcert, which marks them as trusted, or use PEM", pkcs12Error(err))
}

// importedCertificates returns the certificates that were imported separately into a PKCS#12 store with a key. They are the ones that remain after
// each certificate of the key's chain is removed once.
func importedCertificates(chain [][]byte, all []*x509.Certificate) (imported []*x509.Certificate) {
	for _, raw := range chain {
		i := slices.IndexFunc(all, func(c *x509.Certificate) bool { return bytes.Equal(c.Raw, raw) })
		all = slices.Delete(slices.Clone(all), i, i+1)
	}
	return all
}

// pkcs12Error maps the library's password and decryption errors to errPassword.
func pkcs12Error(err error) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) || errors.Is(err, pkcs12.ErrDecryption) {
		return errPassword
	}
	return err
}

// errPassword is the error for a wrong password in every format.
var errPassword = errors.New("incorrect password")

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
		if out.Certificate = append(out.Certificate, next.Raw); len(out.Certificate) > len(certificates) {
			break // the certificates form a signing cycle
		}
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
