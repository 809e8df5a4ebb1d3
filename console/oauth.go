package console

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/config"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/security/jwt"
	"kvorum/security/login"
	"kvorum/security/oidc"
)

const (
	// providerPath redirects to the OAuth provider, and callbackPath receives the redirect back. The callback URL must be registered with the provider.
	providerPath, callbackPath = "/login/provider", "/login/callback"
	// flowCookieSeconds is how long a user may take to log in at the provider.
	flowCookieSeconds = 15 * 60
	// maxFlows limits the pending login flows of a browser, across tabs. The latest ones are retained.
	maxFlows = 5
	// maxFlowCookieBytes limits the cookie with those flows. By default, nginx accepts 4 KiB for all headers of a response.
	maxFlowCookieBytes = 2 << 10
)

// flowCookie returns the name of the cookie that holds a browser's pending login flows.
func (c *Console) flowCookie() string { return c.cookie + "-way" }

// loginFlow is a login that is pending at the provider.
type loginFlow struct {
	id   string
	page string // the route to show after the login
}

// encodeFlows returns the value of the flow cookie.
func encodeFlows(flows []loginFlow) string {
	var parts []string
	for _, flow := range flows {
		parts = append(parts, flow.id+"~"+base64.RawURLEncoding.EncodeToString([]byte(flow.page)))
	}
	return strings.Join(parts, ".")
}

// pendingFlows returns a browser's pending login flows, oldest first.
func (c *Console) pendingFlows(r *http.Request) (flows []loginFlow) {
	cookie, err := r.Cookie(c.flowCookie())
	if err != nil || len(cookie.Value) > maxFlowCookieBytes {
		return nil
	}
	for _, part := range strings.SplitN(cookie.Value, ".", maxFlows) {
		id, encoded, _ := strings.Cut(part, "~")
		page, _ := base64.RawURLEncoding.DecodeString(encoded) // localPage validates the result.
		flows = append(flows, loginFlow{id, localPage(string(page))})
	}
	return flows
}

// secretsOf derives the secrets of a login flow from its ID, which the browser holds, so that the console stores no state for pending logins.
func (c *Console) secretsOf(flow loginFlow) oidc.Secrets {
	of := func(what string) string {
		mac := hmac.New(sha256.New, []byte(c.token))
		mac.Write([]byte(what + flow.id))
		return hex.EncodeToString(mac.Sum(nil))
	}
	return oidc.Secrets{State: of("state"), Nonce: of("nonce"), Verifier: of("verifier")}
}

// callbackURL returns the redirect URI for the provider.
func (c *Console) callbackURL(r *http.Request) string {
	return c.origin(r) + c.publicPath(callbackPath)
}

// handleOAuth handles the redirect to the provider and the callback. It reports whether the request was one of the two.
func (c *Console) handleOAuth(w http.ResponseWriter, r *http.Request) bool {
	if c.options.OAuth == nil || r.Method != http.MethodGet || r.URL.Path != providerPath && r.URL.Path != callbackPath {
		return false
	}
	if !c.acceptsMechanism(config.OAuthBearer) {
		c.showLogin(w, r, http.StatusForbidden, "No TLS listener on the brokers accepts OAuth tokens. Add OAUTHBEARER to the listener's sasl.enabled.mechanisms.")
		return true
	}
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	if r = r.WithContext(ctx); r.URL.Path == providerPath {
		c.redirectToProvider(w, r)
	} else {
		c.handleCallback(w, r)
	}
	return true
}

func (c *Console) redirectToProvider(w http.ResponseWriter, r *http.Request) {
	flow := loginFlow{rand.Text(), returnPage(r)}
	address, err := c.options.OAuth.AuthorizationURL(r.Context(), c.callbackURL(r), c.secretsOf(flow))
	if err != nil {
		c.showLogin(w, r, http.StatusBadGateway, err.Error())
		return
	}
	flows := append(c.pendingFlows(r), flow)
	c.setFlows(w, r, flows[max(0, len(flows)-maxFlows):])
	http.Redirect(w, r, address, http.StatusSeeOther)
}

func (c *Console) handleCallback(w http.ResponseWriter, r *http.Request) {
	flow, err := c.callbackFlow(r)
	if err != nil {
		c.showLogin(w, r, http.StatusForbidden, err.Error())
		return
	}
	c.setFlows(w, r, slices.DeleteFunc(c.pendingFlows(r), func(other loginFlow) bool { return other == flow }))
	sess, err := c.fromProvider(r, c.secretsOf(flow))
	if err != nil {
		c.showLoginFor(w, r, flow.page, http.StatusForbidden, err.Error())
		return
	}
	c.setCookie(w, r, c.sessions.begin(sess, time.Now()).secret, cookieSeconds)
	// A redirect would still count as a cross-site request, for which browsers withhold the session cookie.
	w.Header().Set("Refresh", "0; url="+c.publicPath(flow.page))
	c.write(w, http.StatusOK, c.layout(r, "You are logged in", "", markup.El("p", markup.El("a", markup.Local("href", flow.page), markup.Text("Continue")))))
}

func (c *Console) setFlows(w http.ResponseWriter, r *http.Request, flows []loginFlow) {
	for i := 0; i < len(flows) && len(encodeFlows(flows)) > maxFlowCookieBytes; i++ {
		flows[i].page = "/" // The oldest logins lose their page, but can still complete.
	}
	seconds := flowCookieSeconds
	if len(flows) == 0 {
		seconds = -1
	}
	http.SetCookie(w, &http.Cookie{
		Name: c.flowCookie(), Value: encodeFlows(flows), Path: c.publicPath("/login/"), MaxAge: seconds,
		HttpOnly: true, Secure: c.browserUsesTLS(r), SameSite: http.SameSiteLaxMode,
	})
}

// callbackFlow returns the pending login flow that matches the callback's state parameter.
func (c *Console) callbackFlow(r *http.Request) (loginFlow, error) {
	flows, state := c.pendingFlows(r), []byte(r.URL.Query().Get("state"))
	i := slices.IndexFunc(flows, func(flow loginFlow) bool { return hmac.Equal(state, []byte(c.secretsOf(flow).State)) })
	switch {
	case i >= 0:
		return flows[i], nil
	case len(flows) == 0:
		return loginFlow{}, errors.New("this login was started in another browser, has expired or is already complete: log in again")
	}
	return loginFlow{}, errors.New("this response belongs to another login attempt: log in again")
}

// fromProvider returns a session for a user returning from the provider, if the cluster accepts the user's token.
func (c *Console) fromProvider(r *http.Request, secrets oidc.Secrets) (session, error) {
	q := r.URL.Query()
	if rejected := q.Get("error"); rejected != "" {
		return session{}, fmt.Errorf("the OAuth provider denied the login: %.100s %.300s", rejected, q.Get("error_description"))
	}
	grant, user, err := c.options.OAuth.Exchange(r.Context(), c.callbackURL(r), q.Get("code"), secrets)
	if err != nil {
		return session{}, err
	}
	s := c.bearerSession(newTokens(c.options.OAuth, grant, time.Now()))
	s.user = user
	switch err = c.verifyAccess(r, &s); {
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		err = fmt.Errorf("the OAuth login succeeded, but the brokers do not accept OAuth tokens: add OAUTHBEARER to sasl.enabled.mechanisms of the listener that "+
			"this console connects to (%w)", err)
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		err = fmt.Errorf("the OAuth login succeeded, but the brokers rejected the token; see the broker log for the reason. The token may lack the claim with "+
			"the user name (sasl.oauthbearer.sub.claim.name), or the brokers' audience, which may require a scope or an authorization parameter (%w)", err)
	}
	return s, err
}

// bearerSession returns a session that authenticates with an OAuth token.
func (c *Console) bearerSession(t *tokens) session {
	s := session{subject: jwt.UnverifiedSubject(t.access()), credential: t, access: c.options.Access}
	s.access.Security = s.access.Security.Bearer(t.access)
	if !c.options.AsNode {
		s.controllers = c.options.ControllerSecurity.Bearer(t.access)
	}
	return s
}

// byToken returns a session for an API request with an OAuth bearer token. It does not check the token.
func (c *Console) byToken(r *http.Request) *session {
	token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok || !web.IsAPIRequest(r) || !c.acceptsMechanism(config.OAuthBearer) {
		return nil
	}
	s := c.bearerSession(newTokens(nil, &login.Grant{Access: token}, time.Now()))
	s.subject = cmp.Or(s.subject, token) // An opaque token does not name its user.
	return &s
}

// tokens holds the OAuth tokens of a session.
type tokens struct {
	provider *oidc.Provider
	mu       sync.Mutex
	grant    *login.Grant
	lease    lease
}

func newTokens(provider *oidc.Provider, grant *login.Grant, now time.Time) *tokens {
	return &tokens{provider: provider, grant: grant, lease: newLease(now, grant.Life)}
}

func (t *tokens) access() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grant.Access
}

// errSessionExpired indicates that the user must log in again.
var errSessionExpired = errors.New("your session has expired")

// renew implements credential.
func (t *tokens) renew(ctx context.Context, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.grant.Life == 0 && !t.lease.began.IsZero() { // The expiry is unknown, and the cluster has not rejected the token.
		return nil
	}
	return t.lease.renew(ctx, now, t.next)
}

// rejected implements credential.
func (t *tokens) rejected(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lease.rejected(now)
}

func (t *tokens) next(ctx context.Context) (life time.Duration, err error) {
	if t.grant.Refresh == "" {
		return 0, errSessionExpired
	}
	next, err := t.provider.Refresh(ctx, t.grant.Refresh)
	rejected := (*login.PermanentError)(nil)
	switch {
	case errors.As(err, &rejected):
		return 0, fmt.Errorf("%w: %w", errSessionExpired, err)
	case err != nil:
		return 0, fmt.Errorf("your session cannot be renewed right now: %w", err)
	}
	t.grant = next
	return next.Life, nil
}

// end implements credential. The console does not end the user's session at the provider.
func (t *tokens) end(context.Context) {}

// providerLink renders the link to the OAuth provider, if one is configured.
func (c *Console) providerLink(page string) markup.Part {
	if c.options.OAuth == nil {
		return markup.Parts{}
	}
	start := providerPath
	if origin := c.options.PublicURL.Origin; origin != "" { // The flow cookie must belong to the host that receives the callback.
		start = origin + c.publicPath(providerPath)
	}
	return markup.El("p", markup.El("a", markup.Class("button primary"), markup.Local("href", withReturnPage(start, page)),
		markup.Text("Log in with "+cmp.Or(c.options.OAuth.Name(), "the OAuth provider"))))
}
