package secure

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	franz "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kvorum/config"
	"kvorum/internal/testkit/testoauth"
	"kvorum/listener"
)

// oauthLogins returns Logins that accept the tokens of a provider, and refreshes its keys until the test ends.
func oauthLogins(t *testing.T, keys string) *Logins {
	t.Helper()
	l := logins(t, nil, func(s *config.SASL) {
		s.Mechanisms = append(s.Mechanisms, config.OAuthBearer)
		s.OAuth = &config.OAuth{
			Keys: keys, Refresh: time.Hour, Backoff: time.Millisecond, MaxBackoff: time.Millisecond,
			Issuer: testoauth.Issuer, Audience: []string{testoauth.Audience}, Subject: "sub", Scope: "scope",
		}
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.Watch(ctx)
	}()
	t.Cleanup(func() { cancel(); <-ended })
	return l
}

func bearer(token string) franz.Mechanism { return oauth.Auth{Token: token}.AsMechanism() }

// awaitAccepted retries until the token is accepted, because its key may have to be fetched first.
func awaitAccepted(t *testing.T, l *Logins, token string) (*kmsg.SASLAuthenticateResponse, *listener.Login) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		response, in, err := authenticate(l.New(), bearer(token))
		if err == nil && in.Refused == nil {
			return response, in
		}
		if time.Now().After(deadline) {
			t.Fatalf("%+v, %+v, %v", response, in, err)
		}
	}
}

// TestOAuth checks that the provider's tokens are accepted until they expire, also after a key rotation.
func TestOAuth(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	l := oauthLogins(t, p.Keys)
	before := p.Sign("ops", nil)
	for range 20 {
		response, in := awaitAccepted(t, l, before)
		if in.Principal.String() != "User:ops" || response.SessionLifetimeMillis < 1000 || response.SessionLifetimeMillis > 3_600_000 {
			t.Fatalf("%+v, %+v", response, in)
		}
	}
	if n := p.KeyRequests(); n > 5 {
		t.Errorf("the JWKS was fetched %d times for 20 authentications", n)
	}
	p.Rotate()
	awaitAccepted(t, l, p.Sign("ops", nil))

	for token, want := range map[string]string{
		before:    "signing key not found in the provider's JWKS",
		"garbage": "not a signed JWT",
		p.Sign("ops", map[string]any{"aud": "another"}): "does not match sasl.oauthbearer.expected.audience",
	} {
		response, in, err := authenticate(l.New(), bearer(token))
		if err != nil || in == nil || in.Refused == nil || !strings.Contains(in.Refused.Error(), want) || strings.Contains(in.Refused.Error(), token) ||
			string(response.SASLAuthBytes) != `{"status":"invalid_token"}` || response.ErrorCode != 0 {
			t.Errorf("got %+v, %+v, %v; want %q", response, in, err, want)
		}
	}
}

// TestOAuthFailureAcknowledgment checks that the client gets Apache Kafka's error message after it acknowledges the failure.
func TestOAuthFailureAcknowledgment(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	a := oauthLogins(t, p.Keys).New()
	if _, in, err := authenticate(a, bearer("garbage")); err != nil || in.Refused == nil {
		t.Fatalf("%+v, %v", in, err)
	}
	resp, _, err := step(a, 2, token([]byte{1}))
	if text := resp.(*kmsg.SASLAuthenticateResponse).ErrorMessage; err == nil || text == nil || *text != `{"status":"invalid_token"}` {
		t.Errorf("%+v, %v", resp, err)
	}
}

// TestProviderOutage checks that tokens with known keys are accepted during a provider outage, and that tokens are rejected until the keys have been
// fetched once.
func TestProviderOutage(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	p.SetDown(true)
	l := oauthLogins(t, p.Keys)
	if _, in, err := authenticate(l.New(), bearer(p.Sign("ops", nil))); in != nil || !errors.Is(err, errNoKeys) {
		t.Errorf("got %+v, %v; want a disconnect, because clients treat a rejected token as fatal", in, err)
	}
	if found := l.OAuthProblems(1); len(found) != 1 || !found[0].Fails() || l.Unusable() {
		t.Errorf("without keys: problems %v, unusable %v", found, l.Unusable())
	}
	if l.settings.Mechanisms = []string{config.OAuthBearer}; !l.Unusable() {
		t.Error("a listener with only OAUTHBEARER is usable without keys")
	}
	p.SetDown(false)
	awaitAccepted(t, l, p.Sign("ops", nil))
	if l.Unusable() {
		t.Error("the listener is unusable although it has keys")
	}
	p.SetDown(true)
	if _, in, err := authenticate(l.New(), bearer(p.Sign("ops", nil))); err != nil || in.Refused != nil {
		t.Errorf("%+v, %v", in, err)
	}
}

// TestJWKSFile checks that the file is read at startup, and again for a token with an unknown key.
func TestJWKSFile(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	file := filepath.Join(t.TempDir(), "keys.json")
	write := func() {
		if err := os.WriteFile(file, p.KeySet(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write()
	l := oauthLogins(t, "file://"+file)
	for range 2 {
		awaitAccepted(t, l, p.Sign("ops", nil))
		p.Rotate()
		write()
	}
	if err := os.WriteFile(file, []byte("<html>"), 0o600); err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]string{
		"file:///gone": "sasl.oauthbearer.jwks.endpoint.url: open /gone", "http://": "is not an http or https URL",
		"file://" + file: "invalid JWKS",
	} {
		settings := &config.SASL{OAuth: &config.OAuth{Keys: address}}
		if _, err := OpenLogins(&config.Listener{Name: "A", SASL: settings}, CredentialSource{}, slog.New(slog.DiscardHandler)); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", address, err, want)
		}
	}
}

// TestUnsignedTokens checks that an unsigned token authenticates any user if unsecured mode is enabled.
func TestUnsignedTokens(t *testing.T) {
	l := oauthLogins(t, "")
	const message = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJyb290IiwiaWF0IjoxLCJleHAiOjQxMDI0NDQ4MDAsImF1ZCI6ImthZmthIiwiaXNzIjoiaHR0cHM6Ly9wcm92aWRlci50ZXN0In0."
	if _, in, err := authenticate(l.New(), bearer(message)); err != nil || in.Refused != nil || in.Principal.Name != "root" {
		t.Errorf("%+v, %v", in, err)
	}
}
