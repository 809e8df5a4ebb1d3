package oidc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"kvorum/security/jwt"
	"kvorum/security/login"
)

// Secrets holds the random values that bind the steps of one login together. Only the browser and this program know them.
type Secrets struct {
	State, Nonce string
	// Verifier is the PKCE code verifier, at least 43 characters long (RFC 7636, 4.1).
	Verifier string
}

// AuthorizationURL returns the authorization URL to send the browser to. back is the redirect URI, which must be registered with the provider.
func (p *Provider) AuthorizationURL(ctx context.Context, back string, s Secrets) (string, error) {
	c, err := p.config(ctx, back)
	if err != nil {
		return "", err
	}
	at, err := url.Parse(c.Endpoint.AuthURL)
	if err != nil {
		return "", err
	}
	// x/oauth2 can neither repeat a parameter nor override one in the endpoint's URL, so its query is merged with the other parameters.
	c.Endpoint.AuthURL = ""
	standard, err := url.Parse(c.AuthCodeURL(s.State, gooidc.Nonce(s.Nonce), oauth2.S256ChallengeOption(s.Verifier)))
	if err != nil {
		return "", err
	}
	q := at.Query()
	maps.Copy(q, p.settings.Parameters)
	maps.Copy(q, standard.Query())
	at.RawQuery = q.Encode()
	return at.String(), nil
}

func (p *Provider) config(ctx context.Context, back string) (*oauth2.Config, error) {
	m, err := p.getMetadata(ctx, false)
	if err != nil {
		return nil, err
	}
	scopes := strings.Fields(p.settings.Scope)
	if !slices.Contains(scopes, gooidc.ScopeOpenID) {
		scopes = slices.Insert(scopes, 0, gooidc.ScopeOpenID)
	}
	return &oauth2.Config{ClientID: p.settings.Client, ClientSecret: p.settings.Secret, Endpoint: m.endpoint, RedirectURL: back, Scopes: scopes}, nil
}

// Exchange exchanges the authorization code for tokens, and returns them with the user's name.
func (p *Provider) Exchange(ctx context.Context, back, code string, s Secrets) (g *login.Grant, user string, err error) {
	c, err := p.config(ctx, back)
	if err != nil {
		return nil, "", err
	}
	token, err := c.Exchange(p.withTransport(ctx), code, oauth2.VerifierOption(s.Verifier))
	if err != nil {
		return nil, "", tokenError(c, err)
	}
	id, _ := token.Extra("id_token").(string)
	user, err = p.verifyIDToken(ctx, id, s.Nonce)
	return grantOf(token), user, err
}

// Refresh exchanges a refresh token for a new access token and the next refresh token.
func (p *Provider) Refresh(ctx context.Context, refresh string) (*login.Grant, error) {
	c, err := p.config(ctx, "")
	if err != nil {
		return nil, err
	}
	token, err := c.TokenSource(p.withTransport(ctx), &oauth2.Token{RefreshToken: refresh}).Token()
	if err != nil {
		return nil, tokenError(c, err)
	}
	return grantOf(token), nil
}

func grantOf(t *oauth2.Token) *login.Grant {
	return &login.Grant{Access: t.AccessToken, Refresh: t.RefreshToken, Life: min(time.Duration(t.ExpiresIn)*time.Second, login.MaxTokenLifetime)}
}

// tokenError classifies an error from x/oauth2 as permanent or retriable. It drops the library's message, which can quote the whole response.
func tokenError(c *oauth2.Config, err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	}
	endpoint, _ := url.Parse(c.Endpoint.TokenURL) // Discovery has validated the URL.
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return login.TokenError(endpoint, rejected.Response.StatusCode, rejected.ErrorCode, rejected.ErrorDescription)
	}
	return login.TokenError(endpoint, http.StatusOK, "", "")
}

// clockSkew is the allowed skew from the provider's clock. It matches the default of Kafka brokers.
const clockSkew = 30 * time.Second

// verifyIDToken checks that the ID token is valid and belongs to this login, and returns the user's display name.
func (p *Provider) verifyIDToken(ctx context.Context, token, nonce string) (string, error) {
	if token == "" {
		return "", errors.New("provider returned no id_token, so the user cannot be identified")
	}
	now := time.Now()
	id, err := gooidc.NewVerifier(p.settings.Issuer, keySet{p}, &gooidc.Config{
		ClientID: p.settings.Client, SupportedSigningAlgs: jwt.Algorithms(), Now: func() time.Time { return now.Add(-clockSkew) },
	}).Verify(ctx, token)
	var claims struct {
		NotBefore json.Number `json:"nbf"`
		Name      string      `json:"preferred_username"`
		Mail      string      `json:"email"`
	}
	if err == nil {
		err = id.Claims(&claims)
	}
	switch notBefore, _ := claims.NotBefore.Float64(); {
	case err != nil:
	case id.IssuedAt.Unix() < 0 || strings.TrimSpace(id.Subject) == "":
		err = errors.New("missing issue time (iat) or subject (sub)")
	case notBefore > float64(now.Add(clockSkew).Unix()): // go-oidc allows five minutes.
		err = errors.New("not valid yet (nbf)")
	case id.Nonce != nonce:
		return "", errors.New("id_token belongs to another login attempt (nonce mismatch); log in again")
	default:
		return cmp.Or(claims.Name, claims.Mail, strings.TrimSpace(id.Subject)), nil
	}
	return "", fmt.Errorf("invalid id_token (expected issuer %s and audience %s): %.400s", p.settings.Issuer, p.settings.Client, err)
}

// keySet verifies signatures with the same JWKS rules as the brokers. The key set of go-oidc accepts short RSA keys and never expires its cache.
type keySet struct{ provider *Provider }

// VerifySignature implements gooidc.KeySet.
func (k keySet) VerifySignature(ctx context.Context, token string) (payload []byte, err error) {
	m, err := k.provider.getMetadata(ctx, false)
	if err == nil {
		payload, err = m.keys.VerifySignature(token)
	}
	if errors.Is(err, jwt.ErrUnknownKey) {
		if m, err = k.provider.getMetadata(ctx, true); err == nil {
			payload, err = m.keys.VerifySignature(token)
		}
	}
	return payload, err
}
