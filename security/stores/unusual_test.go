package stores

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func subjectNames(certificates []*x509.Certificate) string {
	var names []string
	for _, c := range certificates {
		names = append(names, c.Subject.CommonName)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// TestTruststoreSkipsUnusableEntry also checks that a negative serial number does not make an entry unusable.
func TestTruststoreSkipsUnusableEntry(t *testing.T) {
	for _, c := range []struct{ file, password, skipped string }{
		{"bundle.pem", "", "certificate 1"},
		{"bundle.jks", "secret", "certificate brainpool"},
		{"bundle.p12", "secret", "certificate brainpool"},
		{"bundle-passwordless.p12", "changeit", "certificate brainpool"},
		{"bundle-passwordless.p12", "", "certificate brainpool"},
	} {
		var p Parser
		trusted, err := p.Trusted(read(t, "unusual/"+c.file), c.password)
		if err != nil || subjectNames(trusted) != "negative, test authority" || len(p.Skipped) != 1 || !strings.HasPrefix(p.Skipped[0].Error(), c.skipped) {
			t.Errorf("%s: trusted %q, skipped %v, error %v", c.file, subjectNames(trusted), p.Skipped, err)
		}
	}
}

func TestKeystoreSkipsUnusableEntry(t *testing.T) {
	for file, skipped := range map[string]string{"keys-extra.pem": "certificate 3", "keys-dsa.jks": "key old", "keys-dsa.p12": "key old"} {
		var p Parser
		pairs, err := p.Keys(read(t, "unusual/"+file), "secret", "secret")
		if err != nil || len(pairs) != 1 || len(pairs[0].Certificate) != 2 || len(p.Skipped) != 1 || !strings.HasPrefix(p.Skipped[0].Error(), skipped) {
			t.Errorf("%s: %d pairs, skipped %v, error %v", file, len(pairs), p.Skipped, err)
		}
	}
}

func TestSkippingKeepsIntegrityCheck(t *testing.T) {
	store := read(t, "unusual/bundle.p12")
	store[len(store)-10] ^= 1 // in the salt of the MAC
	for name, content := range map[string][]byte{"wrong MAC": store, "unsupported MAC": read(t, "unusual/bundle-sha224.p12")} {
		if trusted, err := new(Parser).Trusted(content, "secret"); err == nil {
			t.Errorf("%s: trusted %s", name, subjectNames(trusted))
		}
	}
}

func TestEditedPEMBundles(t *testing.T) {
	ca := read(t, "ca.pem")
	corrupt := bytes.Replace(ca, []byte("MII"), []byte("M!I"), 1)
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(ca)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		content []byte
		want    string
	}{
		"UTF-16":                 {utf16, "1 trusted, 0 skipped, <nil>"},
		"corrupt entry":          {slices.Concat(corrupt, ca), "1 trusted, 1 skipped, <nil>"},
		"unterminated entry":     {slices.Concat(ca[:200], ca), "1 trusted, 1 skipped, <nil>"},
		"partially written file": {slices.Concat(ca, ca[:200]), "0 trusted, 0 skipped, PEM: unterminated certificate"},
		"no usable entry":        {corrupt, "0 trusted, 1 skipped, store contains no trusted certificates; skipped certificate 1"},
	} {
		var p Parser
		trusted, err := p.Trusted(c.content, "")
		if got := fmt.Sprintf("%d trusted, %d skipped, %v", len(trusted), len(p.Skipped), err); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
