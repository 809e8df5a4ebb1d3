package login

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testoauth"
)

const bearerLine = "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "

// firstMessage returns the first SASL message for the given |-separated properties.
func firstMessage(t *testing.T, properties string) (message string, again func() string, err error) {
	t.Helper()
	p := map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER"}
	for _, line := range strings.Split(properties, "|") {
		key, value, _ := strings.Cut(line, "=")
		p[key] = value
	}
	s, err := FromProperties(p)
	if err != nil {
		return "", nil, err
	}
	first := func() (string, error) {
		_, message, err := s.SASL().Authenticate(context.Background(), "h")
		return string(message), err
	}
	message, err = first()
	return message, func() string { message, _ := first(); return message }, err
}

// claimsOf returns the payload of the token in a SASL message.
func claimsOf(message string) string {
	_, token, _ := strings.Cut(message, "Bearer ")
	parts := strings.Split(token, ".")
	text, _ := base64.RawURLEncoding.DecodeString(parts[min(1, len(parts)-1)])
	return string(text)
}

// TestBearer checks each token source and the SASL extensions.
func TestBearer(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("a.b.c\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	own := fmt.Sprintf("|"+bearerLine+`clientId="%s" clientSecret="%s"`, testoauth.Client, testoauth.Secret)
	for _, c := range []struct{ properties, wantClaim, want string }{
		{"sasl.oauthbearer.token.endpoint.url=" + p.Tokens + own + ` extension_pool="p" ;`, `"sub":"orders"`, ""},
		{"sasl.oauthbearer.token.endpoint.url=" + p.Tokens + own + ` scope="a b" ;`, `"scope":"a b"`, ""},
		{fmt.Sprintf("sasl.oauthbearer.token.endpoint.url=%s|sasl.oauthbearer.scope=s|sasl.oauthbearer.client.credentials.client.id=%s|"+
			"sasl.oauthbearer.client.credentials.client.secret=%s", p.Tokens, testoauth.Client, testoauth.Secret), `"scope":"s"`, ""},
		{"sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler|" +
			bearerLine + `unsecuredLoginStringClaim_sub="ops";`, `"sub":"ops"`, ""},
		{"sasl.login.callback.handler.class=com.acme.Handler", "", "Java classes cannot be loaded;"},
		{"", "", "sasl.oauthbearer.token.endpoint.url is not set"},
		{"sasl.oauthbearer.token.endpoint.url=" + p.Tokens, "", "needs a clientId and a clientSecret"},
		{"sasl.oauthbearer.token.endpoint.url=ftp://x" + own + ";", "", "ftp://x is not an http or https URL"},
		{"sasl.oauthbearer.token.endpoint.url=https://x:hunter2@host:port" + own + ";", "", "token.endpoint.url: malformed URL"},
		{"sasl.oauthbearer.token.endpoint.url=" + p.Tokens + "|" + bearerLine + `clientId="x" clientSecret="hunter2";`, "",
			"returned HTTP status 401 invalid_client wrong client secret"},
		{"sasl.oauthbearer.token.endpoint.url=" + p.Keys + own + ";", "", "returned HTTP status 405"},
		{"sasl.oauthbearer.token.endpoint.url=file:///gone", "", "get a token for OAUTHBEARER: open /gone"},
	} {
		message, _, err := firstMessage(t, c.properties)
		if c.want == "" && (err != nil || !strings.Contains(claimsOf(message), c.wantClaim)) ||
			c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: got claims %s (%v), want %q, %q", c.properties, claimsOf(message), err, c.wantClaim, c.want)
		}
		if strings.Contains(c.properties, "extension_") && !strings.Contains(message, "\x01pool=p\x01") {
			t.Errorf("extension is missing from %q", message)
		}
	}
	if message, _, err := firstMessage(t, "sasl.oauthbearer.token.endpoint.url=file://"+file); err != nil || message != "n,,\x01auth=Bearer a.b.c\x01\x01" {
		t.Errorf("%q, %v", message, err)
	}
}

// TestTokensAreReused checks that a token is reused while enough of its lifetime remains.
func TestTokensAreReused(t *testing.T) {
	for life, same := range map[time.Duration]bool{time.Hour: true, 0: false} {
		first, again, err := firstMessage(t, fmt.Sprintf("sasl.oauthbearer.token.endpoint.url=%s|"+bearerLine+`clientId="%s" clientSecret="%s";`,
			testoauth.New(t, life).Tokens, testoauth.Client, testoauth.Secret))
		if err != nil || (again() == first) != same { // every new token has a different signature
			t.Errorf("token with lifetime %v: reused = %t (%v)", life, !same, err)
		}
	}
}

func TestUnexpiredTokenBridgesProviderOutage(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	source, err := newTokenSource(map[string]string{endpointKey: p.Tokens}, map[string]string{"clientId": testoauth.Client, "clientSecret": testoauth.Secret})
	if err != nil {
		t.Fatal(err)
	}
	c := source.(*credentials)
	first, err := c.get(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.address = p.URL + "/missing"
	c.fresh = time.Now()
	if token, err := c.get(t.Context()); token != first || len(c.problems(1)) != 1 {
		t.Errorf("during the outage: got error %v and problems %v", err, c.problems(1))
	}
	c.address = p.Tokens
	c.expiry = time.Now()
	if _, err := c.get(t.Context()); err != nil || len(c.problems(1)) != 0 {
		t.Errorf("after the outage: got error %v and problems %v", err, c.problems(1))
	}
}

func TestRefreshTokenRenewsAndReportsAnOutage(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	source, err := newTokenSource(map[string]string{endpointKey: p.Tokens}, map[string]string{"clientId": testoauth.Client, "clientSecret": testoauth.Secret})
	if err != nil {
		t.Fatal(err)
	}
	c, s := source.(*credentials), &Settings{sasl: bearerMechanism{source: source}}
	s.RefreshToken(t.Context())
	first := c.token
	if s.RefreshToken(t.Context()); first == "" || c.token != first || time.Until(c.refreshAt) > time.Hour/2 {
		t.Fatalf("want one token for half of its lifetime; the next refresh is at %v", c.refreshAt)
	}
	c.address, c.refreshAt = p.URL+"/missing", time.Now()
	if s.RefreshToken(t.Context()); c.token != first || len(c.problems(1)) != 1 || c.problems(1)[0].Fails() {
		t.Errorf("during the outage: got %v, want the previous token and a warning", c.problems(1))
	}
	c.address, c.refreshAt = p.Tokens, time.Now()
	if s.RefreshToken(t.Context()); c.token == first || len(c.problems(1)) != 0 {
		t.Errorf("after the outage: got %v, want a new token and no problem", c.problems(1))
	}
}

func TestPreviousTokenOutlastsOnlyAnOutage(t *testing.T) {
	unreadable := t.TempDir()
	valid, removed, f := filepath.Join(unreadable, "valid"), filepath.Join(unreadable, "removed"), new(tokenFile)
	if err := os.WriteFile(valid, []byte("token\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, path := range []string{valid, os.DevNull, unreadable, removed, unreadable} {
		f.path = path
		if token, err := f.get(t.Context()); (token == "token") != (i < 3) || (len(f.problems(1)) == 0) != (path == valid) {
			t.Errorf("step %d: got %q, %v and the problems %v", i, token, err, f.problems(1))
		}
	}
}
