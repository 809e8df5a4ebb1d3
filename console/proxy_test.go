package console

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/testkit/testoauth"
	"kvorum/security/oidc"
)

// serveAt passes one request to a console with a public URL. headers holds alternating names and values.
func serveAt(t *testing.T, o Options, public, from, method, address string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	var err error
	if o.PublicURL, err = config.ParsePublicURL(public); err != nil {
		t.Fatal(err)
	}
	r, w := httptest.NewRequestWithContext(t.Context(), method, address, nil), httptest.NewRecorder()
	r.RemoteAddr = from
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	New(o).ServeHTTP(w, r)
	return w
}

const localPeer, remotePeer = "127.0.0.1:1", "192.0.2.1:1"

func TestRedirectURIAndCookiesBehindAProxy(t *testing.T) {
	provider, err := oidc.New(oidc.Settings{Issuer: testoauth.New(t, sessionLife).URL, Client: testoauth.Console, Parameters: url.Values{"audience": {"kafka"}}})
	if err != nil {
		t.Fatal(err)
	}
	proxied := []string{"X-Forwarded-Proto", "https", "X-Forwarded-Host", "proxy.test"}
	for _, try := range []struct {
		public, from, base string
		headers            []string
		origin, prefix     string // The login is rejected if origin is empty.
	}{
		{"", localPeer, "http://node", nil, "http://node", ""},
		{"", localPeer, "http://node", proxied, "https://proxy.test", ""},
		{"", remotePeer, "https://node", proxied, "https://node", ""},
		{"", remotePeer, "http://node", proxied, "", ""},
		{"https://ops.test/kafka", localPeer, "http://node", nil, "https://ops.test", "/kafka"},
		{"https://ops.test/kafka", remotePeer, "http://node/kafka", proxied, "https://ops.test", "/kafka"},
		{"https://ops.test/kafka", remotePeer, "http://node/kafka", nil, "", ""},
		{"http://ops.test", remotePeer, "http://node", proxied, "", ""},
	} {
		w := serveAt(t, Options{Login: []string{config.OAuthBearer}, OAuth: provider}, try.public, try.from, http.MethodGet, try.base+providerPath, try.headers...)
		if try.origin == "" {
			if !strings.Contains(w.Body.String(), "without TLS") {
				t.Errorf("%+v: got status %d, want a rejection", try, w.Code)
			}
			continue
		}
		to, err := url.Parse(w.Header().Get("Location"))
		if err != nil || to.Query().Get("redirect_uri") != try.origin+try.prefix+callbackPath || to.Query().Get("audience") != "kafka" {
			t.Errorf("%+v: redirected to %v: %v", try, to, err)
		}
		cookie, err := http.ParseSetCookie(w.Header().Get("Set-Cookie"))
		if err != nil || cookie.Secure != strings.HasPrefix(try.origin, "https") || cookie.Path != try.prefix+"/login/" {
			t.Errorf("%+v: cookie %v: %v", try, cookie, err)
		}
	}
}

func TestFormsFromOtherOriginsAreRejected(t *testing.T) {
	for origin, allowed := range map[string]bool{
		"http://node:9404": true, "http://ops.test": true, "null": false, "http://other.test": false, "http://node:80": false, "http://ops.test:81": false,
	} {
		for path, o := range map[string]Options{"/topics": {AllowAnonymous: true, AllowChanges: true}, loginPath: {Login: []string{"PLAIN"}}} {
			w := serveAt(t, o, "http://ops.test", localPeer, http.MethodPost, "http://node:9404"+path, "Origin", origin, "X-Forwarded-Host", "other.test")
			if strings.Contains(w.Body.String(), "cross-origin") == allowed {
				t.Errorf("%s from %s: %d %s", path, origin, w.Code, w.Body)
			}
		}
	}
}

func TestOnlyThePublicHostIsAddedToTheAllowedHosts(t *testing.T) {
	for host, want := range map[string]int{"ops.test": http.StatusOK, "other.test": http.StatusForbidden} {
		w := serveAt(t, Options{AllowAnonymous: true}, "https://ops.test/kafka", localPeer, http.MethodGet, "http://"+host+"/kafka/assets/style.css",
			"X-Forwarded-Proto", "https", "X-Forwarded-Host", "ops.test")
		if w.Code != want {
			t.Errorf("%s: got status %d, want %d", host, w.Code, want)
		}
	}
}

func TestCertificateOfAProxyDoesNotLogIn(t *testing.T) {
	watcher := noBroker(t)
	o := Options{Login: []string{config.ScramSHA512}, Watcher: &watcher, CertPrincipal: func(*http.Request) (string, error) { return "User:owner", nil }}
	for header, offered := range map[string]bool{"Accept": true, "X-Forwarded-Proto": false, "X-Forwarded-For": false, "Forwarded": false} {
		w := serveAt(t, o, "https://ops.test", remotePeer, http.MethodGet, "https://node/", header, "https")
		if strings.Contains(w.Body.String(), "User:owner") != offered {
			t.Errorf("with %s: %s", header, w.Body)
		}
	}
}
