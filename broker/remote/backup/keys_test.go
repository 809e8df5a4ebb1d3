package backup

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKeyFilesSavedOnWindows(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, minKeyBits)
	check(t, err)
	save := func(label string, der []byte, err error) string {
		check(t, err)
		path, text := filepath.Join(t.TempDir(), "key.pem"), string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
		check(t, os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(text, "\n", " \r\n")), 0o600))
		return path
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if public, err := ReadPublicKey(save("PUBLIC KEY", der, err)); err != nil || !public.Equal(&key.PublicKey) {
		t.Errorf("the public key is not loaded: %v", err)
	}
	der, err = x509.MarshalPKCS8PrivateKey(key)
	if private, err := ReadPrivateKey(save("PRIVATE KEY", der, err)); err != nil || !private.Equal(key) {
		t.Errorf("the private key is not loaded: %v", err)
	}
}
