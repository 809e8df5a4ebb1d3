package stores

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func read(t testing.TB, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// TestKeyStores reads key pairs written by keytool and OpenSSL. The leaf certificate must come first, followed by its CA if the store contains it.
func TestKeyStores(t *testing.T) {
	for _, c := range []struct {
		file, store, key string
		chain            int    // number of certificates
		want             string // expected substring of the error
	}{
		{"keys.pem", "", "", 2, ""},
		{"keys-ca-first.pem", "", "", 2, ""},
		{"keys-sec1.pem", "", "", 1, ""},
		{"keys-encrypted.pem", "", "secret", 2, ""},
		{"keys-encrypted.pem", "", "", 0, "no password is configured"},
		{"keys-encrypted.pem", "", "wrong", 0, "incorrect password"},
		{"keys-pbes1.pem", "", "secret", 1, ""},
		{"keys-pbes1.pem", "", "wrong", 0, "incorrect password"},
		{"unusual/keys-long-password.pem", "", "a password that is longer than one block of SHA-1", 1, ""},
		{"unusual/keys-md5-des.pem", "", "secret", 1, ""},
		{"unusual/keys-sha512.pem", "", "secret", 1, ""},
		{"unusual/keys-rc4.pem", "", "secret", 0, "openssl pkcs8 -topk8"},
		{"unusual/keys-passwordless.p12", "changeit", "secret", 2, ""},
		{"unusual/keys-passwordless.p12", "wrong", "wrong", 0, "key broker: incorrect password"},
		{"keys-old-encryption.pem", "", "secret", 0, "openssl pkcs8 -topk8"},
		{"ca.pem", "", "", 0, "no private key found"},
		{"keys-openssl.p12", "secret", "secret", 2, ""},
		{"keys-openssl-legacy.p12", "secret", "secret", 2, ""},
		{"keys-keytool.p12", "secret", "secret", 2, ""},
		{"keys-openssl.p12", "wrong", "wrong", 0, "incorrect password"},
		{"trust-keytool.p12", "secret", "secret", 0, "no private key found"},
		{"keys.jks", "secret", "secret", 2, ""},
		{"keys-other.jks", "secret", "another", 2, ""},
		{"keys-other.jks", "secret", "secret", 0, "key broker: incorrect password"},
		{"keys.jks", "wrong", "secret", 0, "incorrect password"},
		{"trust.jks", "secret", "secret", 0, "no private key found"},
		{"keys.jceks", "secret", "secret", 0, "keytool -importkeystore"},
		{"make.sh", "", "", 0, "expected PEM, PKCS#12 or JKS"},
	} {
		pairs, err := new(Parser).Keys(read(t, c.file), c.store, c.key)
		if c.want != "" {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with %q and %q: got error %v, want it to contain %q", c.file, c.store, c.key, err, c.want)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.file, err)
			continue
		}
		if len(pairs) != 1 || len(pairs[0].Certificate) != c.chain || pairs[0].Leaf.Subject.CommonName != "broker" {
			t.Errorf("%s: got %d pairs with %d certificates and leaf %s; want 1 pair with %d certificates and leaf broker",
				c.file, len(pairs), len(pairs[0].Certificate), pairs[0].Leaf.Subject, c.chain)
		}
	}
}

func TestTrustStores(t *testing.T) {
	for _, c := range []struct{ file, password, trusted, want string }{
		{"ca.pem", "", "test authority", ""},
		{"trust.jks", "secret", "test authority", ""},
		{"trust.jks", "", "test authority", ""}, // no integrity check, as in Java
		{"trust.jks", "wrong", "", "incorrect password"},
		{"trust-keytool.p12", "secret", "test authority", ""},
		{"trust-keytool.p12", "wrong", "", "incorrect password"},
		{"unusual/bundle.p12", "wrong", "", "incorrect password"},
		{"unusual/bundle-rc2.p12", "secret", "", "keytool -importkeystore"},
		{"unusual/keys-passwordless.p12", "changeit", "broker", ""}, // the CA in the key's chain is not trusted
		{"trust-openssl.p12", "secret", "", "keytool -importcert"},
		{"keys.jks", "secret", "broker", ""}, // the leaf of a key pair is trusted
		{"keys-keytool.p12", "secret", "broker", ""},
		{"both.p12", "secret", "broker, test authority", ""}, // a CA was imported alongside the key
	} {
		trusted, err := new(Parser).Trusted(read(t, c.file), c.password)
		if c.want != "" {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with %q: got error %v, want it to contain %q", c.file, c.password, err, c.want)
			}
			continue
		}
		var names []string
		for _, certificate := range trusted {
			names = append(names, certificate.Subject.CommonName)
		}
		if got := strings.Join(names, ", "); err != nil || got != c.trusted {
			t.Errorf("%s: got trusted certificates %q (%v), want %q", c.file, got, err, c.trusted)
		}
	}
}

// TestSingleLinePEM checks a server.properties value that was continued over several lines and therefore has spaces instead of newlines.
func TestSingleLinePEM(t *testing.T) {
	oneLine := strings.Join(strings.Fields(string(read(t, "keys.pem"))), " ")
	pairs, err := new(Parser).Inline(oneLine, oneLine, "")
	if err != nil || len(pairs[0].Certificate) != 2 {
		t.Errorf("got %d pairs, %v", len(pairs), err)
	}
	if _, err := new(Parser).Inline(oneLine, string(read(t, "ca.pem")), ""); err == nil || !strings.Contains(err.Error(), "matches the private key") {
		t.Errorf("certificate for a different key: got %v", err)
	}
}

// TestErrorsHaveNoKeys checks that errors for malformed PEM do not include the private key.
func TestErrorsHaveNoKeys(t *testing.T) {
	for _, text := range []string{
		"-----BEGIN EC PRIVATE KEY-- c2VjcmV0 -----END EC PRIVATE KEY-----",
		"-----BEGIN EC PRIVATE KEY----- c2VjcmV0", "-----BEGIN PRIVATE KEY----- c2VjcmV0! -----END PRIVATE KEY-----",
	} {
		if _, err := new(Parser).Inline(text, text, ""); err == nil || strings.Contains(err.Error(), "c2VjcmV0") {
			t.Errorf("got error %v, want one without the key", err)
		}
	}
}

// TestTruncatedStores checks that a partially written store is an error.
func TestTruncatedStores(t *testing.T) {
	for _, name := range []string{"keys.pem", "keys-keytool.p12", "keys.jks"} {
		whole := read(t, name)
		for n := 0; n < len(whole)-1; n += 7 {
			if pairs, err := new(Parser).Keys(whole[:n], "secret", "secret"); err == nil && (name != "keys.pem" || n < len(whole)-600) {
				t.Errorf("%s truncated to %d of %d bytes: got %d pairs and no error", name, n, len(whole), len(pairs))
			}
		}
	}
}

// FuzzTrusted skips PKCS#12, because the file specifies its own iteration count and can take seconds to parse.
func FuzzTrusted(f *testing.F) {
	for _, name := range []string{"ca.pem", "keys-ca-first.pem", "trust.jks", "keys.jks"} {
		f.Add(read(f, name))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if kind, err := detectFormat(content); err != nil || kind == formatPKCS12 {
			return
		}
		if trusted, err := new(Parser).Trusted(content, ""); err == nil && (len(trusted) == 0 || trusted[0] == nil) {
			t.Error("a truststore without certificates was accepted")
		}
	})
}
