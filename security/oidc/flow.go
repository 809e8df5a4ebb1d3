package oidc

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"kvorum/config"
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
	m, err := p.getMetadata(ctx, false)
	if err != nil {
		return "", err
	}
	at, err := url.Parse(m.Authorization)
	if err != nil {
		return "", err
	}
	scopes := strings.Fields(p.settings.Scope)
	if !slices.Contains(scopes, "openid") {
		scopes = append([]string{"openid"}, scopes...)
	}
	challenge := sha256.Sum256([]byte(s.Verifier))
	q := at.Query()
	maps.Copy(q, p.settings.Parameters)
	for name, value := range map[string]string{
		"response_type": "code", "client_id": p.settings.Client, "redirect_uri": back, "scope": strings.Join(scopes, " "),
		"state": s.State, "nonce": s.Nonce, "code_challenge": base64.RawURLEncoding.EncodeToString(challenge[:]), "code_challenge_method": "S256",
	} {
		q.Set(name, value)
	}
	at.RawQuery = q.Encode()
	return at.String(), nil
}

// Exchange exchanges the authorization code for tokens, and returns them with the user's name.
func (p *Provider) Exchange(ctx context.Context, back, code string, s Secrets) (g *login.Grant, user string, err error) {
	g, err = p.grant(ctx, url.Values{"grant_type": {"authorization_code"}, "code": {code}, "redirect_uri": {back}, "code_verifier": {s.Verifier}})
	if err != nil {
		return nil, "", err
	}
	user, err = p.verifyIDToken(ctx, g.ID, s.Nonce)
	return g, user, err
}

// Refresh exchanges a refresh token for a new access token and the next refresh token.
func (p *Provider) Refresh(ctx context.Context, refresh string) (*login.Grant, error) {
	g, err := p.grant(ctx, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refresh}})
	if err != nil {
		return nil, err
	}
	g.Refresh = cmp.Or(g.Refresh, refresh)
	return g, nil
}

func (p *Provider) grant(ctx context.Context, form url.Values) (*login.Grant, error) {
	m, err := p.getMetadata(ctx, false)
	if err != nil {
		return nil, err
	}
	client, err := p.newClient(m.Token)
	if err != nil {
		return nil, err
	}
	s := &p.settings
	inForm := len(m.Secrets) > 0 && !slices.Contains(m.Secrets, "client_secret_basic")
	if s.Secret == "" || inForm {
		form.Set("client_id", s.Client)
	}
	if s.Secret != "" && inForm {
		form.Set("client_secret", s.Secret)
	}
	return client.Grant(ctx, m.Token, form, func(r *http.Request) {
		if s.Secret != "" && !inForm {
			r.SetBasicAuth(url.QueryEscape(s.Client), url.QueryEscape(s.Secret)) // RFC 6749, 2.3.1
		}
	})
}

// clockSkew is the allowed skew from the provider's clock. It matches the default of Kafka brokers.
const clockSkew = 30 * time.Second

// verifyIDToken checks that the ID token is valid and belongs to this login, and returns the user's display name.
func (p *Provider) verifyIDToken(ctx context.Context, token, nonce string) (string, error) {
	if token == "" {
		return "", errors.New("provider returned no id_token, so the user cannot be identified")
	}
	rules := &config.OAuth{Issuer: p.settings.Issuer, Audience: []string{p.settings.Client}, ClockSkew: clockSkew, Subject: "sub"}
	m, err := p.getMetadata(ctx, false)
	if err != nil {
		return "", err
	}
	subject, _, err := m.keys.Check(token, rules, time.Now())
	if errors.Is(err, jwt.ErrUnknownKey) {
		if m, err = p.getMetadata(ctx, true); err == nil {
			subject, _, err = m.keys.Check(token, rules, time.Now())
		}
	}
	if err != nil {
		return "", fmt.Errorf("invalid id_token (expected issuer %s and audience %s): %w", p.settings.Issuer, p.settings.Client, err)
	}
	var claims struct {
		Nonce string `json:"nonce"`
		Name  string `json:"preferred_username"`
		Mail  string `json:"email"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1]) // Check has verified that there are three parts
	if err == nil {
		err = json.Unmarshal(payload, &claims)
	}
	if err != nil || claims.Nonce != nonce {
		return "", errors.New("id_token belongs to another login attempt (nonce mismatch); log in again")
	}
	return cmp.Or(claims.Name, claims.Mail, subject), nil
}
