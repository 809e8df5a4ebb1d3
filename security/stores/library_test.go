package stores

import (
	"encoding/pem"
	"testing"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// These tests show why pbe.go and bags.go exist. If a library learns to read one of the files, remove the code that the file needs.

func TestReadsKeysThatThePKCS8LibraryRejects(t *testing.T) {
	for _, name := range []string{"keys-pbes1.pem", "unusual/keys-md5-des.pem", "unusual/keys-sha512.pem"} {
		key, _ := pem.Decode(read(t, name))
		if _, err := decryptKey(key.Bytes, "secret"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, _, err := pkcs8.ParsePrivateKey(key.Bytes, []byte("secret")); err == nil {
			t.Errorf("youmark/pkcs8 now reads %s", name)
		}
	}
}

func TestReadsStoresThatThePKCS12LibraryRejects(t *testing.T) {
	for _, name := range []string{"bundle.p12", "bundle-passwordless.p12", "keys-dsa.p12", "keys-passwordless.p12"} {
		store := read(t, "unusual/"+name)
		if _, err := new(Parser).Trusted(store, "secret"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, password := range []string{"secret", ""} {
			_, _, _, keyErr := pkcs12.DecodeChain(store, password)
			if _, err := pkcs12.DecodeTrustStore(store, password); err == nil || keyErr == nil {
				t.Errorf("go-pkcs12 now reads %s with password %q", name, password)
			}
		}
	}
}
