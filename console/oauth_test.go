package console

import (
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
	"kvorum/config"
	"kvorum/internal/testkit/testoauth"
	"kvorum/security/login"
	"kvorum/security/oidc"
)

// startOAuth starts a cluster that accepts the provider's tokens, and a console with OAuth login.
func startOAuth(t *testing.T, p *testoauth.Provider, more ...kvorumtest.Option) *httptest.Server {
	t.Helper()
	const node = `PlainLoginModule required username="node" password="n" user_node="n";`
	brokers := kvorumtest.Start(t, append(more, kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"), kvorumtest.Property("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		kvorumtest.Property("sasl.mechanism.controller.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.plaintext.plain.sasl.jaas.config", node), kvorumtest.Property("listener.name.controller.plain.sasl.jaas.config", node),
		kvorumtest.Property("sasl.oauthbearer.jwks.endpoint.url", p.Keys), kvorumtest.Property("sasl.oauthbearer.expected.issuer", p.URL),
		kvorumtest.Property("sasl.oauthbearer.expected.audience", testoauth.Audience),
		kvorumtest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kvorumtest.Property("super.users", "User:node;User:boss"))...)
	return startConsole(t, p, brokers, config.OAuthBearer)
}

func startConsole(t *testing.T, p *testoauth.Provider, brokers string, mechanisms ...string) *httptest.Server {
	t.Helper()
	provider, err := oidc.New(oidc.Settings{Issuer: p.URL, Client: testoauth.Console})
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(New(Options{
		Access: admin.Access{Brokers: []string{brokers}, Timeout: 10 * time.Second}, Login: mechanisms, OAuth: provider, AllowChanges: true,
	}))
	t.Cleanup(s.Close)
	return s
}

// browser is an HTTP client with a cookie jar.
type browser struct {
	*testing.T
	http.Client
	console string
}

func newBrowser(t *testing.T, s *httptest.Server) *browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &browser{t, http.Client{Jar: jar}, s.URL}
}

// at returns the URL of a page.
func (v *browser) at(path string) *url.URL {
	v.Helper()
	u, err := url.Parse(v.console + path)
	if err != nil {
		v.Fatal(err)
	}
	return u
}

func (v *browser) request(method, address string, form url.Values) (int, string) {
	v.Helper()
	req, err := http.NewRequestWithContext(v.Context(), method, address, strings.NewReader(form.Encode()))
	if err != nil {
		v.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := v.Do(req)
	if err != nil {
		v.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		v.Fatal(err)
	}
	return resp.StatusCode, resp.Request.URL.String() + "\n" + string(text)
}

// logIn logs in at the provider as user and follows the callback. The provider denies the user "".
func (v *browser) logIn(user string) (int, string) {
	v.Helper()
	status, page := v.request(http.MethodGet, v.console+providerPath, nil)
	if status != http.StatusOK {
		return status, page
	}
	at, _, _ := strings.Cut(page, "\n")
	return v.request(http.MethodPost, at, url.Values{"user": {user}})
}

// TestOAuthLogin checks that the cluster authorizes each user by their token, for both browsers and API clients.
func TestOAuthLogin(t *testing.T) {
	t.Parallel()
	p := testoauth.New(t, time.Hour)
	s := startOAuth(t, p)
	for user, want := range map[string]int{"boss": http.StatusOK, "anna": http.StatusForbidden} {
		v := newBrowser(t, s)
		if status, page := v.request(http.MethodGet, s.URL+"/topics", nil); status != http.StatusForbidden || !strings.Contains(page, providerPath) {
			t.Fatalf("before the login: %d %s", status, page)
		}
		if status, page := v.logIn(user); status != http.StatusOK || !strings.Contains(page, "You are logged in") {
			t.Fatalf("%s logs in: %d %s", user, status, page)
		}
		if _, page := v.request(http.MethodGet, s.URL+"/topics", nil); !strings.Contains(page, "<span>"+user) {
			t.Errorf("the page does not show user %s: %s", user, page)
		}
		// Check the content, because a slow page sends its status before the cluster responds.
		_, page := v.request(http.MethodGet, s.URL+"/", nil)
		if strings.Contains(page, "The health check requires") != (want != http.StatusOK) {
			t.Errorf("%s opens the overview: %s", user, page)
		}
		if status, text := v.request(http.MethodPost, s.URL+"/api/v1/topics", url.Values{"name": {"orders"}}); status != want {
			t.Errorf("%s creates a topic: got status %d, want %d: %s", user, status, want, text)
		}
		token := p.Sign(user, map[string]any{"iss": p.URL})
		if status, text := get(t, s, "/api/v1/quorum/changes", token); status != want {
			t.Errorf("API request with the token of %s: got status %d, want %d: %s", user, status, want, text)
		}
	}
	if status, text := get(t, s, "/api/v1/topics", "made.up.token"); status != http.StatusForbidden {
		t.Errorf("forged token: %d %s", status, text)
	}
}

// TestOAuthLoginFailures checks that a failed login shows the reason.
func TestOAuthLoginFailures(t *testing.T) {
	t.Parallel()
	p := testoauth.New(t, time.Hour)
	s := startOAuth(t, p)
	if status, page := newBrowser(t, s).logIn(""); status != http.StatusForbidden || !strings.Contains(page, "no username given") {
		t.Errorf("user denied by the provider: %d %s", status, page)
	}
	v := newBrowser(t, s)
	_, page := v.request(http.MethodGet, s.URL+providerPath, nil)
	at, _, _ := strings.Cut(page, "\n")
	boss := url.Values{"user": {"boss"}}
	if status, page := newBrowser(t, s).request(http.MethodPost, at, boss); status != http.StatusForbidden || !strings.Contains(page, "another browser") {
		t.Errorf("callback in another browser: %d %s", status, page)
	}
	v.request(http.MethodGet, s.URL+providerPath, nil) // in another tab
	if status, page := v.request(http.MethodPost, at, boss); status != http.StatusOK || !strings.Contains(page, "You are logged in") {
		t.Errorf("the first of two logins in a browser: %d %s", status, page)
	}
	if status, page := v.request(http.MethodPost, at, boss); status != http.StatusForbidden || !strings.Contains(page, "another login") {
		t.Errorf("callback for a completed login: %d %s", status, page)
	}
	p.SetDown(true)
	if status, page := v.logIn("boss"); status != http.StatusForbidden && status != http.StatusBadGateway || !strings.Contains(page, "returned HTTP status 503") {
		t.Errorf("provider unavailable: %d %s", status, page)
	}
	p.SetDown(false)
	s = startConsole(t, p, kvorumtest.Start(t, kvorumtest.Property("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		kvorumtest.Property("listener.name.plaintext.plain.sasl.jaas.config", `PlainLoginModule required username="n" password="n" user_n="n";`)), config.OAuthBearer)
	if status, page := newBrowser(t, s).logIn("boss"); status != http.StatusForbidden || !strings.Contains(page, "brokers do not accept OAuth tokens") {
		t.Errorf("brokers without OAUTHBEARER: %d %s", status, page)
	}
	s = startOAuth(t, p, kvorumtest.Property("sasl.oauthbearer.sub.claim.name", "email")) // Dex includes this claim only for the scope email.
	if status, page := newBrowser(t, s).logIn("boss"); status != http.StatusForbidden || !strings.Contains(page, "may lack the claim") {
		t.Errorf("token without the user name claim: %d %s", status, page)
	}
}

// TestTokensAreRenewed checks that tokens are renewed before they expire, as long as the provider issues new ones.
func TestTokensAreRenewed(t *testing.T) {
	p := testoauth.New(t, time.Hour)
	provider, err := oidc.New(oidc.Settings{Issuer: p.URL, Client: testoauth.Client, Secret: testoauth.Secret})
	if err != nil {
		t.Fatal(err)
	}
	secrets := oidc.Secrets{State: "s", Nonce: "n", Verifier: strings.Repeat("v", 43)}
	const from = "http://127.0.0.1:1/back"
	address, err := provider.AuthorizationURL(t.Context(), from, secrets)
	if err != nil {
		t.Fatal(err)
	}
	v := browser{T: t}
	v.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := v.PostForm(address, url.Values{"user": {"anna"}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	to, err := resp.Location()
	if err != nil {
		t.Fatal(err)
	}
	grant, user, err := provider.Exchange(t.Context(), from, to.Query().Get("code"), secrets)
	if err != nil || user != "anna" {
		t.Fatalf("%q %v", user, err)
	}
	now := time.Now()
	held := newTokens(provider, grant, now)
	renewed := func(after time.Duration) bool {
		t.Helper()
		before := held.access()
		if err := held.renew(t.Context(), now.Add(after)); err != nil {
			t.Fatal(err)
		}
		return held.access() != before
	}
	if renewed(time.Minute) || !renewed(time.Hour-renewMargin) || renewed(time.Hour) || !renewed(3*time.Hour) {
		t.Error("want the token renewed when, and only when, it is about to expire")
	}
	p.SetDown(true)
	if renewed(4*time.Hour - renewMargin) {
		t.Error("got a new token while the provider is unavailable")
	}
	if err := held.renew(t.Context(), now.Add(5*time.Hour)); err == nil || errors.Is(err, errSessionExpired) {
		t.Errorf("provider unavailable: got %v, want a temporary error", err)
	}
	p.SetDown(false)
	p.RevokeRefreshTokens()
	if err := held.renew(t.Context(), now.Add(5*time.Hour+renewTimeout)); err == nil || errors.Is(err, errSessionExpired) {
		t.Errorf("retry right after a failure: got %v, want the previous temporary error", err)
	}
	if err := held.renew(t.Context(), now.Add(5*time.Hour+time.Minute)); !errors.Is(err, errSessionExpired) {
		t.Errorf("session revoked by the provider: got %v", err)
	}
	once := newTokens(nil, &login.Grant{Access: "a", Life: time.Minute}, now)
	if err := once.renew(t.Context(), now.Add(50*time.Second)); err != nil {
		t.Errorf("valid token without a refresh token: got %v", err)
	}
	if err := once.renew(t.Context(), now.Add(time.Minute)); !errors.Is(err, errSessionExpired) {
		t.Errorf("expired token: got %v", err)
	}
	endless := newTokens(nil, &login.Grant{Access: "a"}, now)
	if err := endless.renew(t.Context(), now.Add(time.Hour)); err != nil {
		t.Errorf("token with unknown expiry: got %v", err)
	}
	endless.rejected(now.Add(time.Hour))
	if err := endless.renew(t.Context(), now.Add(time.Hour)); !errors.Is(err, errSessionExpired) {
		t.Errorf("token rejected by the cluster: got %v", err)
	}
}
