package security_test

import (
	"bytes"
	"encoding/base64"
	"testing"

	"kvorum/security/jwt"
)

// TestOversizedRSAKeyIsSkipped relies on a limit of go-jose. The time to verify a signature grows with the square of the key's size.
func TestOversizedRSAKeyIsSkipped(t *testing.T) {
	key := func(bits int) string {
		return `{"kty":"RSA","e":"AQAB","n":"` + base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, bits/8)) + `"}`
	}
	keys, skipped, err := jwt.ParseKeys([]byte(`{"keys":[` + key(4096) + "," + key(1<<16) + "]}"))
	if err != nil || len(keys) != 1 || len(skipped) != 1 {
		t.Errorf("got %d keys, skipped %v, error %v", len(keys), skipped, err)
	}
}
