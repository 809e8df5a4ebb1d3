package oidc

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	josejwt "github.com/go-jose/go-jose/v4/jwt"

	"kvorum/security/login"
)

var signingKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// providerWith returns a client for a provider that serves one path with the given handler.
func providerWith(t *testing.T, path string, handler http.HandlerFunc) *Provider {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case path:
			handler(w, r)
		case "/keys":
			_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: signingKey.Public()}}})
		default:
			fmt.Fprintf(w, `{"issuer": "%s", "authorization_endpoint": "%[1]s/in?p=1&scope=x", "token_endpoint": "%[1]s/token", "jwks_uri": "%[1]s/keys"}`,
				"http://"+r.Host)
		}
	}))
	t.Cleanup(s.Close)
	p, err := New(Settings{Issuer: s.URL, Client: "kvorum", Secret: "secret", Parameters: url.Values{"resource": {"a", "b"}, "state": {"fixed"}}})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestStandardParametersOverrideOthers(t *testing.T) {
	got, err := providerWith(t, "", nil).AuthorizationURL(t.Context(), "back", Secrets{State: "s", Nonce: "n"})
	if err != nil || !strings.HasSuffix(got, "=S256&nonce=n&p=1&redirect_uri=back&resource=a&resource=b&response_type=code&scope=openid&state=s") {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestEveryEndpointIsLimited(t *testing.T) {
	for _, path := range []string{"/.well-known/openid-configuration", "/keys", "/token"} {
		for want, handler := range map[string]http.HandlerFunc{
			"redirected to": func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, "/other", http.StatusTemporaryRedirect)
			},
			"exceeds the limit": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20+1)) },
			"HTTP status 502":   func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "private", http.StatusBadGateway) },
		} {
			_, err := providerWith(t, path, handler).Refresh(t.Context(), "r")
			_, permanent := errors.AsType[*login.PermanentError](err)
			if err == nil || permanent || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "private") {
				t.Errorf("%s: got %v, want a retriable error with %q", path, err, want)
			}
		}
	}
}

func TestRefreshSendsOneRequestAndClassifiesTheResponse(t *testing.T) {
	for _, c := range []struct {
		status    int
		body      string
		life      time.Duration // 0 if the response is an error
		permanent bool
	}{
		{200, `{"access_token": "a", "expires_in": 60}`, time.Minute, false},
		{201, `{"access_token": "a", "expires_in": "60"}`, time.Minute, false},
		{200, `{"access_token": "a", "expires_in": 60.0}`, time.Minute, false},
		{200, `{"access_token": "a", "expires_in": 99999999999}`, 24 * time.Hour, false},
		{200, `{}`, 0, true},
		{200, `<html>`, 0, true},
		{400, `{"error": "invalid_grant"}`, 0, true},
		{429, `{"error": "slow_down"}`, 0, false},
	} {
		var requests atomic.Int32
		g, err := providerWith(t, "/token", func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}).Refresh(t.Context(), "r")
		_, permanent := errors.AsType[*login.PermanentError](err)
		if requests.Load() != 1 || permanent != c.permanent || (err != nil) != (c.life == 0) || err == nil && (g.Life != c.life || g.Refresh != "r") {
			t.Errorf("%d %s: got %+v, %v after %d requests", c.status, c.body, g, err, requests.Load())
		}
	}
}

func TestIDTokenValidation(t *testing.T) {
	p, now := providerWith(t, "", nil), time.Now().Unix()
	type claims = map[string]any
	verify := func(key ed25519.PrivateKey, changes claims) error {
		all := claims{"iss": p.settings.Issuer, "aud": "kvorum", "sub": "anna", "iat": now, "exp": now + 600, "nonce": "n"}
		maps.Copy(all, changes)
		maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
		if err != nil {
			t.Fatal(err)
		}
		token, err := josejwt.Signed(signer).Claims(all).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		_, err = p.verifyIDToken(t.Context(), token, "n")
		return err
	}
	for _, valid := range []claims{{"exp": now - 1}, {"nbf": now + 20}, {"aud": []string{"other", "kvorum"}}} {
		if err := verify(signingKey, valid); err != nil {
			t.Errorf("%v: %v", valid, err)
		}
	}
	for _, invalid := range []claims{
		{"iss": "other"}, {"aud": "other"}, {"aud": nil}, {"sub": " "}, {"iat": nil}, {"exp": nil}, {"exp": now - 31}, {"nbf": now + 120}, {"nonce": nil},
	} {
		if verify(signingKey, invalid) == nil {
			t.Errorf("%v was accepted", invalid)
		}
	}
	if verify(ed25519.NewKeyFromSeed([]byte(strings.Repeat("k", ed25519.SeedSize))), nil) == nil {
		t.Error("a token signed by another key was accepted")
	}
}
