package oidc

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testoauth"
)

// TestSettings checks that settings that would send tokens or secrets over the network unencrypted are rejected.
func TestSettings(t *testing.T) {
	for _, c := range []struct {
		settings Settings
		wrong    string
	}{
		{Settings{Issuer: "https://login.example.com/realms/shop", Client: "kvorum"}, ""},
		{Settings{Issuer: "http://127.0.0.1:8081", Client: "kvorum"}, ""},
		{Settings{Issuer: "http://localhost:8081", Client: "kvorum"}, ""},
		{Settings{Issuer: "http://login.example.com", Client: "kvorum"}, "unencrypted"},
		{Settings{Issuer: "login.example.com", Client: "kvorum"}, "not a valid https URL"},
		{Settings{Issuer: "https://login.example.com"}, "client ID"},
		{Settings{Issuer: "https://login.example.com", Client: "kvorum", Trusted: "/no/such/ca.pem"}, "/no/such/ca.pem"},
	} {
		if _, err := New(c.settings); c.wrong == "" && err != nil || c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%+v: got %v, want %q", c.settings, err, c.wrong)
		}
	}
}

// TestInvalidProviders checks the error for each invalid discovery document.
func TestInvalidProviders(t *testing.T) {
	for document, wrong := range map[string]string{
		"<html>": "is not a valid OpenID Connect discovery document",
		`{"issuer": "https://other.example.com"}`: `reports the issuer "https://other.example.com"`,
		`{"issuer": "SELF"}`:                      "not a valid https URL",
		`{"issuer": "SELF", "authorization_endpoint": "http://login.example.com/in"}`: "unencrypted",
	} {
		s := httptest.NewUnstartedServer(nil)
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(strings.ReplaceAll(document, "SELF", s.URL)))
		})
		s.Start()
		p, err := New(Settings{Issuer: s.URL, Client: "kvorum"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.AuthorizationURL(t.Context(), "http://127.0.0.1/back", Secrets{}); err == nil || !strings.Contains(err.Error(), wrong) {
			t.Errorf("%s: got %v, want %q", document, err, wrong)
		}
		s.Close()
	}
}

// authorize logs a user in at the provider and returns the authorization code from the redirect.
func authorize(t *testing.T, p *Provider, back string, s Secrets) string {
	t.Helper()
	address, err := p.AuthorizationURL(t.Context(), back, s)
	if err != nil {
		t.Fatal(err)
	}
	browser := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := browser.PostForm(address, url.Values{"user": {"anna"}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	to, err := resp.Location()
	if err != nil || to.Query().Get("state") != s.State {
		t.Fatalf("browser was redirected to %v, %v", to, err)
	}
	return to.Query().Get("code")
}

// TestCodeIsBoundToOneLogin checks that an authorization code or ID token from another login attempt is rejected.
func TestCodeIsBoundToOneLogin(t *testing.T) {
	own := testoauth.New(t, time.Hour)
	p, err := New(Settings{Issuer: own.URL, Client: testoauth.Client, Secret: testoauth.Secret, Scope: "offline_access"})
	if err != nil {
		t.Fatal(err)
	}
	const back = "http://127.0.0.1:1/back"
	s := Secrets{State: "state", Nonce: "nonce", Verifier: strings.Repeat("v", 43)}
	other := Secrets{State: "state", Nonce: "nonce", Verifier: strings.Repeat("w", 43)}
	if _, _, err := p.Exchange(t.Context(), back, authorize(t, p, back, s), other); err == nil || !strings.Contains(err.Error(), "invalid_grant") {
		t.Errorf("with another verifier: %v", err)
	}
	if _, _, err := p.Exchange(t.Context(), back, authorize(t, p, back, s), Secrets{Nonce: "another", Verifier: s.Verifier}); err == nil ||
		!strings.Contains(err.Error(), "another login") {
		t.Errorf("with another nonce: %v", err)
	}
	own.Rotate() // the next token is signed by a key that is not in the cached JWKS
	grant, user, err := p.Exchange(t.Context(), back, authorize(t, p, back, s), s)
	if err != nil || user != "anna" || grant.Refresh == "" {
		t.Fatalf("%q, %+v, %v", user, grant, err)
	}
	next, err := p.Refresh(t.Context(), grant.Refresh)
	if err != nil || next.Access == grant.Access || next.Refresh == grant.Refresh {
		t.Errorf("refresh: got %+v, %v", next, err)
	}
}

// TestUnavailableProviderUsesCachedMetadata checks that logins do not each wait for an unavailable provider.
func TestUnavailableProviderUsesCachedMetadata(t *testing.T) {
	own := testoauth.New(t, time.Hour)
	p, err := New(Settings{Issuer: own.URL, Client: testoauth.Console})
	if err != nil {
		t.Fatal(err)
	}
	cached, err := p.getMetadata(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	own.SetDown(true)
	p.until = time.Now()
	if m, err := p.getMetadata(t.Context(), false); m != cached || err != nil || !time.Now().Before(p.until) {
		t.Errorf("got %v, %v, with the next refresh at %s", m, err, p.until)
	}
}
