package stores

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

func TestMalformedScryptKeyIsAnError(t *testing.T) {
	scrypt, aes := asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 11591, 4, 11}, asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 2}
	for _, c := range []struct {
		cost, iv, data int
		want           error
	}{{16, 16, 32, errPassword}, {16, 15, 32, errScheme}, {16, 16, 31, errScheme}, {maxScryptCost / 4, 16, 32, errScheme}} {
		parameters := []any{[]any{scrypt, []any{[]byte("salt"), c.cost, 8, 1}}, []any{aes, make([]byte, c.iv)}}
		der, err := asn1.Marshal([]any{[]any{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}, parameters}, make([]byte, c.data)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decryptKey(der, "secret"); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestCrossSignedCAsAppearOnceInAChain(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	sign := func(subject, issuer string) *x509.Certificate {
		der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{Subject: pkix.Name{CommonName: subject}, IsCA: true, BasicConstraintsValid: true},
			&x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, key.Public(), key)
		c, parseErr := x509.ParseCertificate(der)
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		return c
	}
	store, err := pkcs12.Modern.Encode(key, sign("leaf", "old"), []*x509.Certificate{sign("old", "new"), sign("new", "old")}, "secret")
	if err != nil {
		t.Fatal(err)
	}
	if pairs, err := new(Parser).Keys(store, "secret", ""); err != nil || len(pairs[0].Certificate) != 3 {
		t.Errorf("want a chain of 3 certificates: %v", err)
	}
	if trusted, err := new(Parser).Trusted(store, "secret"); err != nil || subjectNames(trusted) != "leaf" {
		t.Errorf("trusted %q, %v", subjectNames(trusted), err)
	}
}

func TestPKCS12IterationCountsAreLimited(t *testing.T) {
	pairs, err := new(Parser).Keys(read(t, "keys.pem"), "", "")
	if err != nil {
		t.Fatal(err)
	}
	// Both counts have three bytes, so one can replace the other without changing any length.
	usual, excessive := []byte{asn1.TagInteger, 3, 0, 0x80, 0}, []byte{asn1.TagInteger, 3, 0x7f, 0xff, 0xff}
	for name, encoder := range map[string]*pkcs12.Encoder{"3DES": pkcs12.LegacyDES, "PBES2": pkcs12.Modern2023, "PBMAC1": pkcs12.Modern2026} {
		store, err := encoder.WithIterations(0x8000).Encode(pairs[0].PrivateKey, pairs[0].Leaf, nil, "secret")
		if err != nil {
			t.Fatal(err)
		}
		at := -1
		for _, part := range []string{"certificates", "key", "MAC"} {
			next := bytes.Index(store[at+1:], usual)
			if next < 0 {
				t.Fatalf("%s: found no iteration count for the %s", name, part)
			}
			at += 1 + next
			changed := bytes.Clone(store)
			copy(changed[at:], excessive)
			_, keysErr := new(Parser).Keys(changed, "secret", "")
			_, trustedErr := new(Parser).Trusted(changed, "secret")
			for _, err := range []error{keysErr, trustedErr} {
				if err == nil || !strings.Contains(err.Error(), "iteration count 8388607 exceeds") {
					t.Errorf("%s, %s: got %v", name, part, err)
				}
			}
		}
	}
}
