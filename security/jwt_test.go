package security_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kvorum/config"
	"kvorum/internal/testkit/testoauth"
	"kvorum/security/jwt"
)

// maxTimestamp is the value that package jwt must use.
const maxTimestamp = 253402300799

// keySet returns the public keys as a provider would publish them.
func keySet(t testing.TB, private ...jose.JSONWebKey) jwt.Keys {
	t.Helper()
	var set jose.JSONWebKeySet
	for _, key := range private {
		set.Keys = append(set.Keys, key.Public())
	}
	text, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	keys, _, err := jwt.ParseKeys(text)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func curve(t testing.TB, c elliptic.Curve) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(c, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// TestAlgorithms checks that a token of each algorithm is accepted with its own key and with no other.
func TestAlgorithms(t *testing.T) {
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	_, edwards, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	payloadClaims := map[string]any{"sub": "a", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()}
	rules := &config.OAuth{Subject: "sub", Scope: "scope"}
	small, middle, large := curve(t, elliptic.P256()), curve(t, elliptic.P384()), curve(t, elliptic.P521())
	for algorithm, key := range map[jose.SignatureAlgorithm]any{
		jose.RS256: rsaKey, jose.RS384: rsaKey, jose.RS512: rsaKey, jose.PS256: rsaKey, jose.PS384: rsaKey, jose.PS512: rsaKey,
		jose.ES256: small, jose.ES384: middle, jose.ES512: large, jose.EdDSA: edwards,
	} {
		own, other := jose.JSONWebKey{Key: key, KeyID: "1"}, jose.JSONWebKey{Key: curve(t, elliptic.P256()), KeyID: "1"}
		for _, named := range []any{own, key} { // the second has no key ID
			token := testoauth.Sign(t, algorithm, named, payloadClaims)
			if who, _, err := keySet(t, other, own).Check(token, rules, now); err != nil || who != "a" {
				t.Errorf("%s: %q, %v", algorithm, who, err)
			}
			if _, _, err := keySet(t, other).Check(token, rules, now); err == nil {
				t.Errorf("%s: a token signed by another key was accepted", algorithm)
			}
		}
	}
}

// TestKeysWithoutID checks that a key without an ID is tried for a token with any key ID.
func TestKeysWithoutID(t *testing.T) {
	key, now := curve(t, elliptic.P256()), time.Now()
	token := testoauth.Sign(t, jose.ES256, jose.JSONWebKey{Key: key, KeyID: "1"},
		map[string]any{"sub": "a", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()})
	rules := &config.OAuth{Subject: "sub"}
	if who, _, err := keySet(t, jose.JSONWebKey{Key: key}).Check(token, rules, now); err != nil || who != "a" {
		t.Errorf("%q, %v", who, err)
	}
	if who, _, err := keySet(t, jose.JSONWebKey{Key: curve(t, elliptic.P256())}).Check(token, rules, now); err == nil {
		t.Errorf("a token signed by another key was accepted as %q", who)
	}
}

// TestClaims checks the claim validation rules of Apache Kafka.
func TestClaims(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	key := jose.JSONWebKey{Key: curve(t, elliptic.P256()), KeyID: "1"}
	keys := keySet(t, key)
	in := func(d time.Duration) any { return now.Add(d).Unix() }
	for _, c := range []struct {
		change map[string]any // a nil value removes the claim
		rules  config.OAuth
		want   string // expected substring of the error
		left   time.Duration
	}{
		{nil, config.OAuth{}, "", time.Hour},
		{map[string]any{"sub": " "}, config.OAuth{}, "claim sub, which names the user, is missing", 0},
		{map[string]any{"sub": 7}, config.OAuth{}, "claim sub, which names the user, is missing", 0},
		{map[string]any{"email": "b"}, config.OAuth{Subject: "email"}, "", time.Hour},
		{nil, config.OAuth{Subject: "email"}, "claim email, which names the user, is missing", 0},
		{map[string]any{"exp": nil}, config.OAuth{}, "missing expiration time (exp)", 0},
		{map[string]any{"exp": "soon"}, config.OAuth{}, "missing expiration time (exp)", 0},
		{map[string]any{"exp": -1}, config.OAuth{}, "missing expiration time (exp)", 0},
		{map[string]any{"exp": 1e300}, config.OAuth{}, "", time.Unix(maxTimestamp, 0).Sub(now)},
		{map[string]any{"iat": nil}, config.OAuth{}, "missing issue time (iat)", 0},
		{map[string]any{"exp": in(0)}, config.OAuth{}, "expired on", 0},
		{map[string]any{"exp": in(-10 * time.Second)}, config.OAuth{ClockSkew: 30 * time.Second}, "", 20 * time.Second},
		{map[string]any{"exp": in(-30 * time.Second)}, config.OAuth{ClockSkew: 30 * time.Second}, "expired on", 0},
		{map[string]any{"exp": in(10 * time.Second)}, config.OAuth{ClockSkew: 30 * time.Second}, "", 10 * time.Second},
		{map[string]any{"nbf": in(10 * time.Second)}, config.OAuth{}, "not valid before", 0},
		{map[string]any{"nbf": in(10 * time.Second)}, config.OAuth{ClockSkew: 30 * time.Second}, "", time.Hour},
		{map[string]any{"iss": "x"}, config.OAuth{Issuer: "x"}, "", time.Hour},
		{map[string]any{"iss": "y"}, config.OAuth{Issuer: "x"}, `issuer "y" (iss)`, 0},
		{nil, config.OAuth{Issuer: "x"}, `issuer "" (iss)`, 0},
		{map[string]any{"aud": "x"}, config.OAuth{Audience: []string{"w", "x"}}, "", time.Hour},
		{map[string]any{"aud": []string{"v", "x"}}, config.OAuth{Audience: []string{"w", "x"}}, "", time.Hour},
		{map[string]any{"aud": []string{"v"}}, config.OAuth{Audience: []string{"w", "x"}}, `audience ["v"] (aud) does not match`, 0},
		{map[string]any{"aud": "x"}, config.OAuth{}, "", time.Hour},
		{map[string]any{"aud": "x"}, config.OAuth{Audience: []string{"w"}}, "does not match", 0},
		{nil, config.OAuth{Audience: []string{"w"}}, "does not match sasl.oauthbearer.expected.audience", 0},
		{map[string]any{"scope": "a b"}, config.OAuth{}, "", time.Hour},
		{map[string]any{"scope": []string{"a", "b"}}, config.OAuth{}, "", time.Hour},
		{map[string]any{"scope": []string{"a", "a "}}, config.OAuth{}, "has an empty or duplicate value", 0},
		{map[string]any{"scope": ""}, config.OAuth{}, "has an empty or duplicate value", 0},
	} {
		payloadClaims := map[string]any{"sub": "a", "iat": in(0), "exp": in(time.Hour)}
		for name, value := range c.change {
			if payloadClaims[name] = value; value == nil {
				delete(payloadClaims, name)
			}
		}
		if c.rules.Subject == "" {
			c.rules.Subject = "sub"
		}
		c.rules.Scope = "scope"
		_, ends, err := keys.Check(testoauth.Sign(t, jose.ES256, key, payloadClaims), &c.rules, now)
		if c.want == "" && (err != nil || ends.Sub(now) != c.left) || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v with %+v: got lifetime %v, %v; want %v, %q", c.change, c.rules, ends.Sub(now), err, c.left, c.want)
		}
	}
}

// TestForgedTokens checks that tokens created without the signing key are rejected.
func TestForgedTokens(t *testing.T) {
	key := jose.JSONWebKey{Key: curve(t, elliptic.P256()), KeyID: "1"}
	keys, now := keySet(t, key), time.Now()
	good := testoauth.Sign(t, jose.ES256, key, map[string]any{"sub": "a", "iat": 1, "exp": now.Add(time.Hour).Unix()})
	parts := strings.Split(good, ".")
	rules := &config.OAuth{Subject: "sub"}
	for name, token := range map[string]string{
		"nothing":            "",
		"no parts":           "abc",
		"no signature":       parts[0] + "." + parts[1] + ".",
		"alg none":           "eyJhbGciOiJub25lIn0." + parts[1] + ".",
		"alg HS256":          "eyJhbGciOiJIUzI1NiIsImtpZCI6IjEifQ." + parts[1] + "." + parts[2],
		"modified signature": parts[0] + "." + parts[1] + "." + parts[2][:4] + "AAAA" + parts[2][8:],
		"modified payload":   parts[0] + ".eyJzdWIiOiJyb290In0." + parts[2],
	} {
		if who, _, err := keys.Check(token, rules, now); err == nil {
			t.Errorf("%s: accepted as %q", name, who)
		}
	}
	if _, _, err := keys.Check(good, rules, now); err != nil {
		t.Error(err)
	}
	unknownKey := jose.JSONWebKey{Key: key.Key, KeyID: "2"}
	if _, _, err := keys.Check(testoauth.Sign(t, jose.ES256, unknownKey, nil), rules, now); !errors.Is(err, jwt.ErrUnknownKey) {
		t.Errorf("unknown key: got %v", err)
	}
}

// TestUnsigned checks that Unsigned accepts unsigned tokens and rejects signed ones, whose signatures it would not verify.
func TestUnsigned(t *testing.T) {
	now, rules := time.Unix(1, 0), &config.OAuth{Subject: "sub", Scope: "scope"}
	const payloadClaims = "eyJzdWIiOiJhIiwiaWF0IjoxLjVlMCwiZXhwIjoxRTJ9" // {"sub":"a","iat":1.5e0,"exp":1E2}
	if who, ends, err := jwt.Unsigned("eyJhbGciOiJub25lIn0."+payloadClaims+".", rules, now); err != nil || who != "a" || ends.Unix() != 100 {
		t.Errorf("got %q until %v, %v", who, ends, err)
	}
	for _, token := range []string{"eyJhbGciOiJub25lIn0." + payloadClaims + ".AAAA", "eyJhbGciOiJub25lIn0." + payloadClaims, "", "..", "a.b.c.d"} {
		if who, _, err := jwt.Unsigned(token, rules, now); err == nil {
			t.Errorf("%q was accepted as %q", token, who)
		}
	}
}

// TestKeySets checks that unusable keys are skipped and that a set without usable keys is an error.
func TestKeySets(t *testing.T) {
	short, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	weak, err := json.Marshal(jose.JSONWebKey{Key: short.Public(), KeyID: "weak"})
	if err != nil {
		t.Fatal(err)
	}
	good, err := json.Marshal(jose.JSONWebKey{Key: curve(t, elliptic.P256()).Public(), KeyID: "good"})
	if err != nil {
		t.Fatal(err)
	}
	encrypts := strings.Replace(string(good), `{`, `{"use":"enc",`, 1)
	for text, want := range map[string]string{
		`{"keys":[` + string(good) + `,{"kty":"future"},{"kty":"oct","k":"AAAA"},` + encrypts + `,` + string(weak) + `]}`: "",
		`{"keys":[` + string(weak) + `]}`:     "no usable signature verification key",
		`{"keys":[{"kty":"oct","k":"AAAA"}]}`: "no usable signature verification key",
		`{}`:                                  "no usable signature verification key",
		`<html>`:                              "invalid JWKS",
	} {
		keys, _, err := jwt.ParseKeys([]byte(text))
		if want == "" && (err != nil || len(keys) != 1 || keys[0].KeyID != "good") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.60s: got %d keys, %v; want %q", text, len(keys), err, want)
		}
	}
}

func TestUnusableMetadataDoesNotDisableKey(t *testing.T) {
	key := jose.JSONWebKey{Key: curve(t, elliptic.P256())}
	public, err := key.Public().MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	padded := strings.TrimSuffix(string(public), `"}`) + `=","x5c":["AAAA"],"x5t":"?"}`
	keys, skipped, err := jwt.ParseKeys([]byte("\ufeff" + `{"keys":[` + padded + `,{"kty":"future","kid":"next"},{"use":"enc"},7]}`))
	if err != nil || len(keys) != 1 || len(skipped) != 2 || !strings.Contains(skipped[0].Error(), `key 2 (kid "next")`) {
		t.Errorf("got %d keys, skipped %v, error %v", len(keys), skipped, err)
	}
}

func FuzzCheck(f *testing.F) {
	key := jose.JSONWebKey{Key: curve(f, elliptic.P256()), KeyID: "1"}
	keys := keySet(f, key)
	f.Add(testoauth.Sign(f, jose.ES256, jose.JSONWebKey{Key: curve(f, elliptic.P256()), KeyID: "1"}, map[string]any{"sub": "a"}))
	f.Fuzz(func(t *testing.T, token string) {
		if who, _, err := keys.Check(token, &config.OAuth{Subject: "sub"}, time.Now()); err == nil {
			t.Errorf("a forged token was accepted as %q", who)
		}
	})
}
