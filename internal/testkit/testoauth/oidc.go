package testoauth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/url"
)

// Console is the client ID of a public client, which has no secret, for browser logins. Client can also be used for browser logins, with its secret.
const Console = "console"

// authorization is a user's completed login, stored until the client exchanges the code for tokens.
type authorization struct {
	user  string
	query url.Values // query parameters of the authorization request
}

// RevokeRefreshTokens revokes all refresh tokens issued so far.
func (p *Provider) RevokeRefreshTokens() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.refresh)
}

func (p *Provider) serveDiscovery(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	down := p.down
	p.mu.Unlock()
	if down {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]any{
		"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.Tokens, "jwks_uri": p.Keys,
	})
}

// serveForm serves the login form.
func (p *Provider) serveForm(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintf(w, `<!doctype html><html lang="en"><title>Provider</title><link rel="icon" href="data:,">
		<form method="post" action="%s"><input name="user"><button>Log in</button></form>`, html.EscapeString(r.URL.String()))
}

// serveAuthorize redirects the browser back to the client. A login without a username is denied.
func (p *Provider) serveAuthorize(w http.ResponseWriter, r *http.Request) {
	query, user := r.URL.Query(), r.PostFormValue("user")
	if query.Get("response_type") != "code" || query.Get("code_challenge_method") != "S256" || query.Get("nonce") == "" {
		http.Error(w, "not an authorization code request with PKCE", http.StatusBadRequest)
		return
	}
	response := url.Values{"state": {query.Get("state")}}
	if user == "" {
		response.Set("error", "access_denied")
		response.Set("error_description", "no username given")
	} else {
		code := rand.Text()
		p.mu.Lock()
		p.codes[code] = authorization{user, query}
		p.mu.Unlock()
		response.Set("code", code)
	}
	http.Redirect(w, r, query.Get("redirect_uri")+"?"+response.Encode(), http.StatusSeeOther)
}

// serveUserTokens exchanges an authorization code or a refresh token for tokens. Each can be used only once.
func (p *Provider) serveUserTokens(w http.ResponseWriter, r *http.Request) {
	id, secret, confidential := r.BasicAuth()
	if !confidential {
		id = r.PostFormValue("client_id")
	}
	code, refresh := r.PostFormValue("code"), r.PostFormValue("refresh_token")
	p.mu.Lock()
	if p.down {
		p.mu.Unlock()
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	v, validCode := p.codes[code]
	user, validRefresh := p.refresh[refresh]
	delete(p.codes, code)
	delete(p.refresh, refresh)
	next := rand.Text()
	if validCode {
		user = v.user
	}
	p.refresh[next] = user
	p.mu.Unlock()
	proof := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	known := id == Console && !confidential || id == Client && secret == url.QueryEscape(Secret)
	verified := validCode && v.query.Get("client_id") == id && v.query.Get("redirect_uri") == r.PostFormValue("redirect_uri") &&
		v.query.Get("code_challenge") == base64.RawURLEncoding.EncodeToString(proof[:])
	if !known || !verified && !validRefresh {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = w.Write([]byte(`{"error": "invalid_grant", "error_description": "unknown code or refresh token"}`))
		return
	}
	response := map[string]any{
		"access_token": p.Sign(user, map[string]any{"iss": p.URL}), "token_type": "Bearer", "expires_in": p.lifetime.Seconds(), "refresh_token": next,
	}
	if validCode {
		response["id_token"] = p.Sign(user, map[string]any{"iss": p.URL, "aud": id, "nonce": v.query.Get("nonce")})
	}
	_ = json.NewEncoder(w).Encode(response)
}
