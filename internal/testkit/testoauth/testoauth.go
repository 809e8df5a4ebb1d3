// Package testoauth provides a loopback OAuth provider for tests. It signs tokens, issues them to clients with a secret and to users who log in with
// OpenID Connect, and publishes the keys that verify them.
package testoauth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// The credentials of the only confidential client, and the default claims of its tokens.
const (
	Client, Secret = "orders", "s:cret"
	Issuer         = "https://provider.test"
	Audience       = "kafka"
)

// Provider is an OAuth provider for tests.
type Provider struct {
	// Keys and Tokens are the URLs of the JWKS and token endpoints. URL is the issuer for browser logins.
	Keys, Tokens, URL string

	t        testing.TB
	lifetime time.Duration // token lifetime
	mu       sync.Mutex
	key      jose.JSONWebKey // private
	rotated  int
	read     int
	down     bool
	codes    map[string]authorization // by code
	refresh  map[string]string        // users by single-use refresh token
}

// New starts a provider that issues tokens with the given lifetime. It stops when the test ends.
func New(t testing.TB, lifetime time.Duration) *Provider {
	t.Helper()
	return At(t, "127.0.0.1", lifetime)
}

// At is like New but listens on the given loopback address. Browsers treat each address as a separate site.
func At(t testing.TB, address string, lifetime time.Duration) *Provider {
	t.Helper()
	p := &Provider{t: t, lifetime: lifetime, codes: map[string]authorization{}, refresh: map[string]string{}}
	p.Rotate()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys", p.serveKeys)
	mux.HandleFunc("POST /token", p.serveToken)
	mux.HandleFunc("GET /.well-known/openid-configuration", p.serveDiscovery)
	mux.HandleFunc("GET /authorize", p.serveForm)
	mux.HandleFunc("POST /authorize", p.serveAuthorize)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(address, "0"))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(mux)
	server.Listener.Close()
	server.Listener = l
	server.Start()
	t.Cleanup(server.Close)
	p.URL, p.Keys, p.Tokens = server.URL, server.URL+"/keys", server.URL+"/token"
	return p
}

// Rotate switches to a new signing key. The previous key is no longer published.
func (p *Provider) Rotate() {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rotated++
	p.key = jose.JSONWebKey{Key: private, KeyID: fmt.Sprint("key ", p.rotated), Algorithm: string(jose.ES256), Use: "sig"}
}

// SetDown turns a simulated outage on or off. During an outage, the JWKS, discovery and user token endpoints return errors.
func (p *Provider) SetDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// KeyRequests returns how many times the keys have been requested.
func (p *Provider) KeyRequests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.read
}

// KeySet returns the published JSON Web Key Set.
func (p *Provider) KeySet() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Public()}})
	if err != nil {
		p.t.Error(err)
	}
	return text
}

// Sign returns a token for a user. The given claims override the default ones, and a nil value removes a claim.
func (p *Provider) Sign(user string, claims map[string]any) string {
	now := time.Now()
	all := map[string]any{"sub": user, "iss": Issuer, "aud": Audience, "iat": now.Unix(), "exp": now.Add(p.lifetime).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, claim any) bool { return claim == nil })
	p.mu.Lock()
	defer p.mu.Unlock()
	return Sign(p.t, jose.ES256, p.key, all)
}

// Sign returns a token with the given claims, signed with the given key.
func Sign(t testing.TB, algorithm jose.SignatureAlgorithm, key any, claims map[string]any) string {
	t.Helper()
	text, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(text)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (p *Provider) serveKeys(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	p.read++
	down := p.down
	p.mu.Unlock()
	if down {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write(p.KeySet()) // the client may have disconnected
}

func (p *Provider) serveToken(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if grant := r.PostFormValue("grant_type"); grant == "authorization_code" || grant == "refresh_token" {
		p.serveUserTokens(w, r)
		return
	}
	id, secret, _ := r.BasicAuth()
	if id != Client || secret != Secret || r.PostFormValue("grant_type") != "client_credentials" {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = w.Write([]byte(`{"error": "invalid_client", "error_description": "wrong client secret"}`))
		return
	}
	claims := map[string]any{"scope": nil}
	if scope := r.PostFormValue("scope"); scope != "" {
		claims["scope"] = scope
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": p.Sign(id, claims), "token_type": "Bearer", "expires_in": p.lifetime.Seconds()})
}
