// Package oidc logs users in through an OpenID Connect provider, with the authorization code flow and PKCE. The browser visits the provider and
// returns with a code, which is exchanged for tokens. The brokers decide what those tokens are authorized to do.
//
// go-oidc and x/oauth2 implement the protocol. This package adds caching, limits on every request, and the checks that they leave to the caller.
package oidc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"kvorum/security/jwt"
	"kvorum/security/login"
)

// Settings identifies the provider and this application's registration with it.
type Settings struct {
	// Issuer is the provider's URL, as it appears in the iss claim of its tokens.
	Issuer string
	// Client is the client ID. Secret is the client secret, or "" for a public client.
	Client, Secret string
	// Scope lists the scopes to request in addition to openid, separated by spaces.
	Scope string
	// Trusted is a file with the CAs for the provider's certificate, or "" to use the system CAs.
	Trusted string
	// Parameters holds additional parameters of the authorization request, such as audience. They cannot override the standard parameters.
	Parameters map[string][]string
}

// Provider is a client for one OpenID Connect provider. It is safe for concurrent use.
type Provider struct {
	settings Settings

	mu     sync.Mutex
	cached *metadata
	until  time.Time // when the cached metadata expires
}

// metadata is the provider's discovery document (OpenID Connect Discovery, 3).
type metadata struct {
	Keys        string   `json:"jwks_uri"`
	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`

	endpoint oauth2.Endpoint
	keys     jwt.Keys
}

const (
	// metadataTTL is how long the metadata is cached. An unknown signing key triggers an immediate refresh.
	metadataTTL = time.Hour
	// maxURLBytes limits the URLs in the metadata, which errors quote. Common web servers accept no longer ones.
	maxURLBytes = 8 << 10
	// retryBackoff is the time before a failed refresh is retried. Without it, every login would wait for the unavailable provider.
	retryBackoff = time.Minute
)

// New validates the settings. It does not contact the provider until the first login.
func New(s Settings) (*Provider, error) {
	if s.Client == "" {
		return nil, errors.New("OIDC client ID is missing")
	}
	if err := checkURL(s.Issuer); err != nil {
		return nil, err
	}
	p := &Provider{settings: s}
	_, err := newClient(s.Issuer, s.Trusted)
	return p, err
}

// Name returns the provider's host name, for display.
func (p *Provider) Name() string {
	at, err := url.Parse(p.settings.Issuer)
	if err != nil {
		return ""
	}
	return at.Host
}

// checkURL rejects URLs to which tokens and secrets would be sent unencrypted.
func checkURL(address string) error {
	if len(address) > maxURLBytes {
		return fmt.Errorf("provider URL has more than %d bytes", maxURLBytes)
	}
	at, err := url.Parse(address)
	if err != nil || at.Host == "" || at.Scheme != "https" && at.Scheme != "http" {
		return errors.New("provider URL is not a valid https URL")
	}
	if ip, err := netip.ParseAddr(at.Hostname()); at.Scheme == "http" && at.Hostname() != "localhost" && (err != nil || !ip.IsLoopback()) {
		return fmt.Errorf("tokens would be sent to %s unencrypted: use an https URL, unless the provider is on this machine", at.Redacted())
	}
	return nil
}

// getMetadata returns the provider's metadata, and refreshes it if it has expired or force is true. If the refresh fails, it returns the cached
// metadata.
func (p *Provider) getMetadata(ctx context.Context, force bool) (*metadata, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cached != nil && !force && time.Now().Before(p.until) {
		return p.cached, nil
	}
	m, err := p.discover(ctx)
	switch {
	case err == nil:
		p.cached, p.until = m, time.Now().Add(metadataTTL)
	case p.cached == nil:
		return nil, fmt.Errorf("OIDC discovery failed: %w", err)
	default:
		p.until = time.Now().Add(retryBackoff)
	}
	return p.cached, nil
}

func (p *Provider) discover(ctx context.Context) (*metadata, error) {
	address := strings.TrimSuffix(p.settings.Issuer, "/") + "/.well-known/openid-configuration"
	m := &metadata{}
	found, err := gooidc.NewProvider(p.withTransport(ctx), p.settings.Issuer)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return nil, failed.Err
	}
	if mismatch, ok := errors.AsType[*gooidc.IssuerMismatchError](err); ok {
		return nil, fmt.Errorf("%s reports the issuer %.200q; configure that as the issuer", address, mismatch.Discovered)
	}
	if err == nil {
		m.endpoint, err = found.Endpoint(), found.Claims(m)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid OpenID Connect discovery document: %w", address, err)
	}
	if err := errors.Join(checkURL(m.endpoint.AuthURL), checkURL(m.endpoint.TokenURL), checkURL(m.Keys)); err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	// Without an explicit style, x/oauth2 repeats a failed request, which would use a code or refresh token twice.
	m.endpoint.AuthStyle = oauth2.AuthStyleInHeader
	if p.settings.Secret == "" || len(m.AuthMethods) > 0 && !slices.Contains(m.AuthMethods, "client_secret_basic") {
		m.endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, m.Keys, nil)
	if err != nil {
		return nil, err
	}
	_, text, err := transport{p.settings.Trusted}.do(req)
	if err == nil {
		var skipped []error
		m.keys, skipped, err = jwt.ParseKeys(text)
		login.WarnSkipped("the OIDC provider's JWKS", skipped)
	}
	return m, err
}
