package stores

import (
	"bytes"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// javaKeys returns the key pairs in a JKS store. As in Apache Kafka, a key with a different password is an error. Skipping it would let the store
// determine which certificate clients see.
func (p *Parser) javaKeys(content []byte, storePassword, keyPassword string) ([]tls.Certificate, error) {
	store, err := load(content, storePassword)
	if err != nil {
		return nil, err
	}
	var out []tls.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, []byte(keyPassword))
		if err != nil {
			return nil, fmt.Errorf("key %s: %w", alias, errPassword)
		}
		found, err := p.javaPair(alias, entry)
		if err != nil {
			p.skip("key "+alias, err)
			continue
		}
		out = append(out, found)
	}
	if len(out) == 0 {
		return nil, p.explain(errNoKey)
	}
	return out, nil
}

func (p *Parser) javaPair(alias string, entry keystore.PrivateKeyEntry) (tls.Certificate, error) {
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	var chain []*x509.Certificate
	for i, c := range entry.CertificateChain {
		chain = p.appendCertificate(chain, fmt.Sprintf("%d of key %s", i+1, alias), c.Content)
	}
	return pair(key, chain)
}

// javaTrusted returns the trusted certificates in a JKS store.
func (p *Parser) javaTrusted(content []byte, password string) ([]*x509.Certificate, error) {
	if password == "" {
		content = withEmptyPassword(content)
	}
	store, err := load(content, password)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			out = p.appendCertificate(out, alias, entry.Certificate.Content)
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			out = p.appendCertificate(out, alias, chain[0].Content)
		}
	}
	return out, nil
}

// load opens a JKS store. If loading fails but succeeds without the integrity check, the store is intact and the password is wrong.
func load(content []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases())
	err := store.Load(bytes.NewReader(content), []byte(password))
	if err != nil && keystore.New().Load(bytes.NewReader(withEmptyPassword(content)), nil) == nil {
		err = errPassword
	}
	return store, err
}

// withEmptyPassword returns a copy of the store with the digest for an empty password, so that it opens without one. This works because certificates
// in a JKS store are not encrypted.
func withEmptyPassword(content []byte) []byte {
	body := len(content) - sha1.Size
	if body < 0 {
		return content
	}
	h := sha1.New()
	h.Write([]byte("Mighty Aphrodite")) // a constant of the JKS format
	h.Write(content[:body])
	return h.Sum(slices.Clone(content[:body]))
}
