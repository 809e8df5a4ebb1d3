// Package jwt validates the JSON Web Tokens of an OAuth provider against its signing keys and returns their subject. It follows the rules of Apache
// Kafka's BrokerJwtValidator.
//
//kvorum:pure
package jwt

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kvorum/config"
)

// Keys is an immutable set of a provider's public signing keys.
type Keys []jose.JSONWebKey

// ErrUnknownKey means that no key in the set matches the token. The provider may have rotated its keys.
var ErrUnknownKey = errors.New("signing key not found in the provider's JWKS")

// curves maps the bit size of a curve to its algorithm.
var curves = map[int]jose.SignatureAlgorithm{256: jose.ES256, 384: jose.ES384, 521: jose.ES512}

var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// Algorithms returns the names of the signature algorithms that VerifySignature accepts.
func Algorithms() (names []string) {
	for _, algorithm := range algorithms {
		names = append(names, string(algorithm))
	}
	return names
}

// supportsAlgorithm reports whether key can be used with algorithm.
func supportsAlgorithm(key *jose.JSONWebKey, algorithm jose.SignatureAlgorithm) bool {
	if key.Algorithm != "" && key.Algorithm != string(algorithm) {
		return false
	}
	switch k := key.Key.(type) {
	case *rsa.PublicKey:
		return strings.HasPrefix(string(algorithm), "RS") || strings.HasPrefix(string(algorithm), "PS")
	case *ecdsa.PublicKey:
		return curves[k.Curve.Params().BitSize] == algorithm
	case ed25519.PublicKey:
		return algorithm == jose.EdDSA
	}
	return false
}

// Check validates a token and returns its subject and expiry time.
func (keys Keys) Check(token string, rules *config.OAuth, now time.Time) (subject string, ends time.Time, err error) {
	payload, err := keys.VerifySignature(token)
	if err != nil {
		return "", ends, err
	}
	return validateClaims(payload, rules, now)
}

// VerifySignature returns the payload of a correctly signed token. The caller must validate the claims. As in Apache Kafka, a key without a key ID
// matches any key ID in the token.
func (keys Keys) VerifySignature(token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, fmt.Errorf("not a signed JWT: %w", err)
	}
	header, tried := &signed.Signatures[0].Protected, false
	for i := range keys {
		key := &keys[i]
		if header.KeyID != "" && key.KeyID != "" && header.KeyID != key.KeyID || !supportsAlgorithm(key, jose.SignatureAlgorithm(header.Algorithm)) {
			continue
		}
		if payload, err := signed.Verify(key.Key); err == nil {
			return payload, nil
		}
		tried = true
	}
	if !tried {
		return nil, fmt.Errorf("%w (kid %.100q, alg %s)", ErrUnknownKey, header.KeyID, header.Algorithm)
	}
	return nil, errors.New("signature verification failed")
}

// Unsigned is like Check for an unsigned token.
func Unsigned(token string, rules *config.OAuth, now time.Time) (subject string, ends time.Time, err error) {
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 || parts[2] != "" {
		return "", ends, errors.New("not an unsigned JWT")
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return "", ends, fmt.Errorf("cannot decode the payload: %w", err)
	}
	return validateClaims(payload, rules, now)
}
