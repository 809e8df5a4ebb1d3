package stores

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

// go-pkcs12 reads the usual stores. It rejects a whole store that has an unusable entry or several keys, and a store without a MAC if a password is
// configured. Java accepts all of these, and the JDK's own cacerts has no MAC. Such stores are read bag by bag.

// pkcs12Keys returns the key pairs in a PKCS#12 store.
func (p *Parser) pkcs12Keys(content []byte, storePassword, keyPassword string) (pairs []tls.Certificate, err error) {
	if err := checkIterations(asn1.RawValue{Bytes: content}, kdfDepth); err != nil {
		return nil, err
	}
	key, first, rest, err := pkcs12.DecodeChain(content, storePassword)
	if err == nil {
		return one(pair(key, append([]*x509.Certificate{first}, rest...)))
	}
	bags, err := verifiedBags(content, storePassword, err)
	if err != nil {
		return nil, err
	}
	certificates := p.bagCertificates(bags, func(*bag) bool { return true })
	for i, b := range bags {
		if !b.isKey() {
			continue
		}
		switch found, err := bagPair(&b, certificates, storePassword, keyPassword); {
		case errors.Is(err, errPassword):
			return nil, fmt.Errorf("key %s: %w", b.name(i), err)
		case err != nil:
			p.skip("key "+b.name(i), err)
		default:
			pairs = append(pairs, found)
		}
	}
	if len(pairs) == 0 {
		return nil, p.explain(errNoKey)
	}
	return pairs, nil
}

// bagPair returns the key in a bag with its chain. keytool encrypts keys with the store's password, but other tools can use a separate one.
func bagPair(b *bag, certificates []*x509.Certificate, storePassword, keyPassword string) (_ tls.Certificate, err error) {
	var key any
	if b.Type.String() == oidKeyBag {
		key, err = x509.ParsePKCS8PrivateKey(b.Value.Bytes)
	} else if key, err = decryptKey(b.Value.Bytes, storePassword); errors.Is(err, errPassword) {
		key, err = decryptKey(b.Value.Bytes, keyPassword)
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	return pair(key, certificates)
}

// pkcs12Trusted returns the certificates that are marked as trusted, and the leaf certificates of the keys.
func (p *Parser) pkcs12Trusted(content []byte, password string) ([]*x509.Certificate, error) {
	if err := checkIterations(asn1.RawValue{Bytes: content}, kdfDepth); err != nil {
		return nil, err
	}
	trusted, err := pkcs12.DecodeTrustStore(content, password)
	if err == nil {
		return trusted, nil
	}
	if key, first, rest, keyErr := pkcs12.DecodeChain(content, password); keyErr == nil {
		all := append([]*x509.Certificate{first}, rest...)
		if own, err := pair(key, all); err == nil {
			return append([]*x509.Certificate{own.Leaf}, importedCertificates(own.Certificate, all)...), nil
		}
	}
	bags, err := verifiedBags(content, password, err)
	if err != nil {
		return nil, err
	}
	keyIDs := map[string]bool{}
	for _, b := range bags {
		if id := b.attribute(oidLocalKeyID); id != nil && b.isKey() {
			keyIDs[string(id)] = true
		}
	}
	trusted = p.bagCertificates(bags, func(b *bag) bool {
		return b.attribute(oidJavaTrusted) != nil || keyIDs[string(b.attribute(oidLocalKeyID))]
	})
	if len(trusted) == 0 && len(p.Skipped) == 0 {
		return nil, errors.New("no certificate is marked as trusted; import the certificates with keytool -importcert, or use PEM")
	}
	return trusted, nil
}

// kdfDepth is the ASN.1 nesting depth of the deepest key derivation parameters in a store, which are the PBKDF2 parameters of a key. The extensions of
// a certificate, which can contain anything, are deeper.
const kdfDepth = 16

// checkIterations guards go-pkcs12, which accepts any iteration count. The MAC and all encryption schemes store the count as an integer that directly
// follows the salt. Malformed values are left for the parser to report. A key inside an encrypted safe is not checked, but keytool and OpenSSL do not
// put keys there.
func checkIterations(parent asn1.RawValue, depth int) error {
	for rest, afterSalt := parent.Bytes, false; len(rest) > 0; {
		var value asn1.RawValue
		var err error
		if rest, err = asn1.Unmarshal(rest, &value); err != nil {
			break
		}
		var count int64
		if afterSalt && unmarshalPKCS12(value.FullBytes, &count) == nil && count > maxIterations {
			return fmt.Errorf("iteration count %d exceeds the limit of %d; export the store with fewer iterations", count, maxIterations)
		}
		isOctets := value.Tag == asn1.TagOctetString
		if depth > 0 && (value.IsCompound || isOctets && parent.Class == asn1.ClassContextSpecific) { // Tagged octets hold nested DER.
			if err := checkIterations(value, depth-1); err != nil {
				return err
			}
		}
		afterSalt = isOctets
	}
	return nil
}

// verifiedBags returns the bags of a store that go-pkcs12 rejected with libraryErr. If the store has a MAC, the MAC must match.
func verifiedBags(content []byte, password string, libraryErr error) ([]bag, error) {
	if errors.Is(libraryErr, pkcs12.ErrIncorrectPassword) {
		return nil, errPassword
	}
	var store pfx
	if err := unmarshalPKCS12(content, &store); err != nil {
		return nil, err
	}
	if store.MAC.FullBytes != nil {
		// libraryErr can also mean that the library could not check the MAC. If the library detects a wrong password, the check works for this store,
		// and the configured password has passed it.
		if _, err := pkcs12.DecodeTrustStore(content, password+"x"); !errors.Is(err, pkcs12.ErrIncorrectPassword) {
			return nil, libraryErr
		}
	}
	bags, err := store.bags(password)
	if errors.Is(err, errScheme) {
		return nil, fmt.Errorf("%w; use PEM, or rewrite the store with a current JDK: keytool -importkeystore -srckeystore FILE -destkeystore NEW", libraryErr)
	}
	return bags, err
}

// bagCertificates returns the usable certificates in the selected bags.
func (p *Parser) bagCertificates(bags []bag, selected func(*bag) bool) (out []*x509.Certificate) {
	for i, b := range bags {
		if b.Type.String() != oidCertBag || !selected(&b) {
			continue
		}
		var content typedBytes
		if unmarshalPKCS12(b.Value.Bytes, &content) != nil {
			p.skip("certificate "+b.name(i), errors.New("not an X.509 certificate"))
			continue
		}
		out = p.appendCertificate(out, b.name(i), content.Bytes)
	}
	return out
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
