// Package oidc logs users in through an OpenID Connect provider, with the authorization code flow and PKCE. The browser visits the provider and
// returns with a code, which is exchanged for tokens. The brokers decide what those tokens are authorized to do.
package oidc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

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
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	Keys          string   `json:"jwks_uri"`
	Secrets       []string `json:"token_endpoint_auth_methods_supported"`

	keys jwt.Keys
}

const (
	// metadataTTL is how long the metadata is cached. An unknown signing key triggers an immediate refresh.
	metadataTTL = time.Hour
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
	_, err := p.newClient(s.Issuer)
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
	at, err := url.Parse(address)
	if err != nil || at.Host == "" || at.Scheme != "https" && at.Scheme != "http" {
		return errors.New("provider URL is not a valid https URL")
	}
	if ip, err := netip.ParseAddr(at.Hostname()); at.Scheme == "http" && at.Hostname() != "localhost" && (err != nil || !ip.IsLoopback()) {
		return fmt.Errorf("tokens would be sent to %s unencrypted: use an https URL, unless the provider is on this machine", at.Redacted())
	}
	return nil
}

func (p *Provider) newClient(address string) (*login.Provider, error) {
	options := map[string]string{}
	if p.settings.Trusted != "" {
		options["ssl.truststore.location"] = p.settings.Trusted
	}
	return login.NewProvider(address, options)
}

// read returns the body of a GET request to the provider.
func (p *Provider) read(ctx context.Context, address string) ([]byte, error) {
	client, err := p.newClient(address)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	status, text, err := client.Do(req)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s returned HTTP status %d", req.URL.Redacted(), status)
	}
	return text, err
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
	text, err := p.read(ctx, address)
	if err != nil {
		return nil, err
	}
	m := &metadata{}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("%s is not a valid OpenID Connect discovery document: %w", address, err)
	}
	if m.Issuer != p.settings.Issuer {
		return nil, fmt.Errorf("%s reports the issuer %.200q; configure that as the issuer", address, m.Issuer)
	}
	if err := errors.Join(checkURL(m.Authorization), checkURL(m.Token), checkURL(m.Keys)); err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	if text, err = p.read(ctx, m.Keys); err == nil {
		var skipped []error
		m.keys, skipped, err = jwt.ParseKeys(text)
		login.WarnSkipped("the OIDC provider's JWKS", skipped)
	}
	return m, err
}
