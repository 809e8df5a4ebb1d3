package main

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testcert"
	"kvorum/internal/testkit/testoauth"
)

// consoleClient is a browser or API client of a node's console.
type consoleClient struct {
	*testing.T
	http.Client
	console string
}

// newConsoleClient returns a client with a certificate for name, or without a certificate if name is empty.
func newConsoleClient(t *testing.T, at string, authority *testcert.Authority, name string) *consoleClient {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	secured := &tls.Config{RootCAs: authority.Pool(), MinVersion: tls.VersionTLS12}
	if name != "" {
		secured.Certificates = []tls.Certificate{authority.Issue(t, pkix.Name{CommonName: name}, time.Hour)}
	}
	p := &consoleClient{t, http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: secured}}, "https://" + at}
	t.Cleanup(p.CloseIdleConnections)
	return p
}

// request posts a form, or gets a page if form is nil. It also returns the final URL after redirects.
func (p *consoleClient) request(address, bearer string, form url.Values) (status int, at, text string) {
	p.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(p.Context(), method, address, strings.NewReader(form.Encode()))
	if err != nil {
		p.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}
	resp, err := p.Do(req)
	if err != nil {
		p.Fatal(err)
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	if err != nil {
		p.Fatal(err)
	}
	return resp.StatusCode, resp.Request.URL.String(), string(all)
}

// checkCreateTopic checks the HTTP status of a request to create a topic.
func (p *consoleClient) checkCreateTopic(bearer string, want int) {
	p.Helper()
	if status, _, text := p.request(p.console+"/api/v1/topics", bearer, url.Values{"name": {"orders"}}); status != want {
		p.Errorf("got status %d, want %d: %s", status, want, text)
	}
}

// tokensAt counts the delegation tokens that a node has created for console users.
func tokensAt(t *testing.T, address, keys, trusted string) int {
	t.Helper()
	r := kvorum(t, "token", "list", "-o", "json", "-b", address, "-X", "tls.ca="+trusted, "-X", "tls.cert="+keys, "-X", "tls.key="+keys)
	var tokens []struct{ Owner string }
	if err := json.Unmarshal([]byte(r.stdout), &tokens); err != nil || r.code != exit.OK {
		t.Fatalf("%+v: %v", r, err)
	}
	return len(tokens)
}

// TestConsoleWithoutPasswords checks that a node's console authenticates users by client certificate and by OIDC, and that the authorizer decides
// what each user can do.
func TestConsoleWithoutPasswords(t *testing.T) {
	t.Parallel()
	authority, provider, dir := testcert.New(t, "people"), testoauth.New(t, time.Hour), t.TempDir()
	keys, trusted := filepath.Join(dir, "node.pem"), filepath.Join(dir, "ca.pem")
	clitest.WriteFile(t, keys, string(testcert.PEM(t, authority.Issue(t, pkix.Name{CommonName: "node"}, time.Hour))))
	clitest.WriteFile(t, trusted, string(authority.PEM()))
	node := runConsole(t, "listeners=INSIDE://127.0.0.1:0,CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "inter.broker.listener.name=INSIDE",
		"listener.security.protocol.map=INSIDE:SSL,CLIENTS:SASL_SSL,CONTROLLER:SSL", "ssl.keystore.location="+keys, "ssl.truststore.location="+trusted,
		"ssl.client.auth=required", "listener.name.metrics.ssl.client.auth=requested", "kvorum.metrics.security.protocol=SSL",
		"ssl.principal.mapping.rules=RULE:^CN=([^,]+)$/$1/,DEFAULT", "delegation.token.secret.key=not-to-be-guessed",
		"sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url="+provider.Keys,
		"sasl.oauthbearer.expected.issuer="+provider.URL, "sasl.oauthbearer.expected.audience="+testoauth.Audience,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:node;User:boss",
		"kvorum.console.changes.enable=true", "kvorum.console.oauth.issuer="+provider.URL, "kvorum.console.oauth.client.id="+testoauth.Console)
	at := node.HTTP.String()
	for user, want := range map[string]int{"": http.StatusForbidden, "anna": http.StatusForbidden, "boss": http.StatusOK} {
		newConsoleClient(t, at, authority, user).checkCreateTopic("", want)
		if user != "" {
			newConsoleClient(t, at, authority, "").checkCreateTopic(provider.Sign(user, map[string]any{"iss": provider.URL}), want)
		}
	}
	t.Run("certificate", func(t *testing.T) {
		p := newConsoleClient(t, at, authority, "boss")
		if status, _, page := p.request(p.console+"/topics", "", nil); status != http.StatusForbidden || !strings.Contains(page, "Log in as User:boss") {
			t.Fatalf("before login: %d %s", status, page)
		}
		p.request(p.console+"/login/certificate", "", url.Values{})
		status, _, page := p.request(p.console+"/topics", "", nil)
		if status != http.StatusOK || !strings.Contains(page, "<span>boss") {
			t.Fatalf("after login: %d %s", status, page)
		}
		before := tokensAt(t, node.Client.String(), keys, trusted)
		_, form, _ := strings.Cut(page, `name="form" value="`)
		form, _, _ = strings.Cut(form, `"`)
		if _, _, page := p.request(p.console+"/logout", "", url.Values{"form": {form}}); !strings.Contains(page, "Log in as User:boss") {
			t.Errorf("after logout: %s", page)
		}
		if after := tokensAt(t, node.Client.String(), keys, trusted); after != before-1 {
			t.Errorf("got %d tokens before logout and %d after, want one fewer", before, after)
		}
	})
	t.Run("provider", func(t *testing.T) {
		p := newConsoleClient(t, at, authority, "")
		_, form, _ := p.request(p.console+"/login/provider", "", nil)
		if status, _, page := p.request(form, "", url.Values{"user": {"boss"}}); status != http.StatusOK {
			t.Fatalf("%d %s", status, page)
		}
		p.checkCreateTopic("", http.StatusOK)
	})
}
