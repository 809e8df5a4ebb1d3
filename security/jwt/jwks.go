package jwt

import (
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/jsonfile"
)

// maxKeys limits the size of a JWKS, because a token without a key ID is tried against every key. Providers typically have only a few.
const maxKeys = 100

// maxDocumentBytes limits one key of a JWKS, and the claims of a token.
const maxDocumentBytes = 1 << 20

// minRSABits is the minimum size of an RSA key (RFC 7518, 3.3).
const minRSABits = 2048

// ParseKeys parses a JWKS (RFC 7517). It ignores encryption keys. skipped describes the signing keys that are invalid or unsupported.
func ParseKeys(text []byte) (keys Keys, skipped []error, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text); err == nil {
		err = jsonfile.Unmarshal(text, &set)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("invalid JWKS: %w", err)
	}
	for i, raw := range set.Keys {
		var members map[string]any
		_ = jsondoc.Request(maxDocumentBytes).Decode(raw, &members) // A value that is not an object has no members, so signingKey rejects it.
		if use, _ := members["use"].(string); use != "" && use != "sig" {
			continue
		}
		if key, err := signingKey(members); err == nil {
			keys = append(keys, key)
		} else if id, _ := members["kid"].(string); len(skipped) < maxKeys {
			skipped = append(skipped, fmt.Errorf("key %d (kid %.100q): %.200s", i+1, id, err))
		}
	}
	switch {
	case len(keys) == 0 && len(skipped) > 0:
		return nil, nil, fmt.Errorf("JWKS has no usable signature verification key; skipped %w", skipped[0])
	case len(keys) == 0:
		return nil, nil, errors.New("JWKS has no usable signature verification key")
	case len(keys) > maxKeys:
		return nil, nil, fmt.Errorf("JWKS has %d keys, which exceeds the limit of %d", len(keys), maxKeys)
	}
	return keys, skipped, nil
}

var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// signingKey returns the public key that the members of a JWK describe.
func signingKey(members map[string]any) (key jose.JSONWebKey, err error) {
	// Verification uses only the key. Some providers add certificates or thumbprints that Java accepts and go-jose rejects.
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	for _, name := range []string{"n", "e", "x", "y"} { // Apache Kafka also accepts standard base64.
		if number, ok := members[name].(string); ok {
			members[name] = toBase64URL.Replace(number)
		}
	}
	text, err := json.Marshal(members)
	if err == nil {
		err = key.UnmarshalJSON(text)
	}
	if err != nil {
		return key, err
	}
	if key = key.Public(); !key.Valid() {
		return key, errors.New("not a public key")
	}
	if rsaKey, ok := key.Key.(*rsa.PublicKey); ok && rsaKey.N.BitLen() < minRSABits {
		return key, fmt.Errorf("the RSA key has %d bits, but needs at least %d", rsaKey.N.BitLen(), minRSABits)
	}
	return key, nil
}
