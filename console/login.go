package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/internal/bounded/httplimit"
)

const (
	loginPath, logoutPath = "/login", "/logout"
	// loginBytes limits the request body of an unauthenticated client.
	loginBytes = 16 << 10
)

// acceptsMechanism reports whether users can log in with a SASL mechanism.
func (c *Console) acceptsMechanism(mechanism string) bool {
	return slices.Contains(c.options.Login, mechanism)
}

// passwords returns the password-based login mechanisms, preferred first.
func (c *Console) passwords() []string {
	return slices.DeleteFunc(slices.Clone(c.options.Login), func(m string) bool { return m == config.OAuthBearer })
}

// passwordSession returns a session for a user name and password. If mechanism is empty, the preferred mechanism is used.
func (c *Console) passwordSession(mechanism, user, password string) (s session, err error) {
	known := c.passwords()
	if len(known) == 0 {
		return s, errors.New("password login is not enabled")
	}
	if mechanism = cmp.Or(mechanism, known[0]); !slices.Contains(known, mechanism) {
		return s, fmt.Errorf("login mechanism %.50q is not enabled: use one of %s", mechanism, strings.Join(known, ", "))
	}
	s = session{user: user, access: c.options.Access}
	if s.access.Security, err = s.access.Security.As(mechanism, user, password); err == nil && !c.options.AsNode {
		s.controllers, err = c.options.ControllerSecurity.As(mechanism, user, password)
	}
	return s, err
}

// isLoginPost reports whether the request submits a login form. The user may already be logged in from another tab.
func isLoginPost(r *http.Request) bool {
	return r.Method == http.MethodPost && (r.URL.Path == loginPath || r.URL.Path == certificatePath)
}

// handleLogin shows the login form or processes its submission. A successful login ends the previous session, if any.
func (c *Console) handleLogin(w http.ResponseWriter, r *http.Request, before *session) {
	if !isLoginPost(r) {
		c.showLogin(w, r, http.StatusForbidden, "")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, loginBytes)
	if err := c.checkOrigin(r); err != nil {
		c.showLogin(w, r, http.StatusBadRequest, err.Error())
		return
	}
	sess, err := c.authenticateForm(r)
	if err != nil {
		c.showLogin(w, r, http.StatusForbidden, err.Error())
		return
	}
	if before != nil {
		c.end(r.Context(), before)
	}
	c.setCookie(w, r, c.sessions.begin(sess, time.Now()).secret, cookieSeconds)
	c.redirect(w, r, returnPage(r))
}

// authenticateForm returns a session for a submitted login form, if the cluster accepts the credentials.
func (c *Console) authenticateForm(r *http.Request) (session, error) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	if r = r.WithContext(ctx); r.URL.Path == certificatePath {
		return c.byCertificate(r)
	}
	sess, err := c.passwordSession(r.PostFormValue("mechanism"), r.PostFormValue("user"), r.PostFormValue("password"))
	if err == nil {
		err = c.verifyAccess(r, &sess)
	}
	return sess, err
}

// verifyAccess checks the credentials of a session by connecting to the cluster once. The broker audits that connection as the login.
func (c *Console) verifyAccess(r *http.Request, sess *session) error {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	err := c.loginSlots.Do(ctx, httplimit.OwnerOf("", r.RemoteAddr), func() error {
		return c.withCurrentBrokers(sess.access).Authenticate(ctx, c.loginClientID(r))
	})
	c.connectFailed(sess, err)
	return err
}

func (c *Console) showLogin(w http.ResponseWriter, r *http.Request, status int, why string) {
	c.showLoginFor(w, r, returnPage(r), status, why)
}

// showLoginFor shows the login forms, which lead to page.
func (c *Console) showLoginFor(w http.ResponseWriter, r *http.Request, page string, status int, why string) {
	if web.IsAPIRequest(r) {
		c.fail(w, r, status, cmp.Or(why, c.apiAuthHint()))
		return
	}
	var alert markup.Part
	if why != "" {
		alert = problem(why)
	}
	c.write(w, status, c.layout(r, "Log in", "", markup.Parts{
		markup.El("p", markup.Class("quiet"), markup.Text("Log in as a cluster user. The console applies that user's permissions.")), alert,
		c.certificateForm(r, page), c.providerLink(page), c.passwordForm(page),
	}))
}

// apiAuthHint explains how an API client authenticates.
func (c *Console) apiAuthHint() string {
	switch {
	case !c.acceptsMechanism(config.OAuthBearer):
		return "authenticate with the user name and password of a cluster user, for example with curl -u"
	case len(c.passwords()) == 0:
		return "authenticate with a token from the cluster's OAuth provider, sent as Authorization: Bearer TOKEN"
	}
	return "authenticate with the user name and password of a cluster user, for example with curl -u, or with a token from the cluster's OAuth provider, sent " +
		"as Authorization: Bearer TOKEN"
}

func (c *Console) passwordForm(page string) markup.Part {
	var mechanisms markup.Parts
	for _, m := range c.passwords() {
		mechanisms = append(mechanisms, markup.El("option", markup.Text(m)))
	}
	if len(mechanisms) == 0 {
		return markup.Parts{}
	}
	return markup.El("form", markup.A("method", "post"), markup.Local("action", withReturnPage(loginPath, page)),
		markup.El("label", markup.Text("Username"), markup.El("input", markup.A("name", "user"), markup.A("autocomplete", "username"), markup.A("required", ""))),
		markup.El("label", markup.Text("Password"), markup.El("input", markup.A("type", "password"), markup.A("name", "password"),
			markup.A("autocomplete", "current-password"), markup.A("required", ""))),
		markup.El("label", markup.Text("Mechanism"), markup.El("select", markup.A("name", "mechanism"), mechanisms)),
		markup.El("button", markup.Class("primary"), markup.Text("Log in")))
}

// end ends a session and revokes its credential.
func (c *Console) end(ctx context.Context, s *session) {
	c.sessions.end(s)
	if s.credential != nil {
		s.credential.end(ctx)
	}
}

// logout handles the logout form.
func (c *Console) logout(w http.ResponseWriter, r *http.Request) {
	s := sessionOf(r.Context())
	r.Body = http.MaxBytesReader(w, r.Body, loginBytes)
	if s.user == "" || !s.validFormToken(r.PostFormValue("form")) {
		c.fail(w, r, http.StatusForbidden, "This form is not from this console, or is from an earlier session. Reload the page.")
		return
	}
	c.end(r.Context(), s)
	c.setCookie(w, r, "", -1)
	c.redirect(w, r, "/")
}

// userMenu renders the user name and logout button in the page header.
func userMenu(s *session) markup.Part {
	if s == nil || s.user == "" {
		return markup.Parts{}
	}
	return markup.El("form", markup.Class("user"), markup.A("method", "post"), markup.Local("action", logoutPath), markup.El("span", markup.Text(s.user)),
		markup.El("input", markup.A("type", "hidden"), markup.A("name", "form"), markup.A("value", s.formToken())), markup.El("button", markup.Text("Log out")))
}

// byPassword returns a session for an API request with basic authentication. It does not check the credentials.
func (c *Console) byPassword(r *http.Request) *session {
	user, password, ok := r.BasicAuth()
	if !ok || !web.IsAPIRequest(r) {
		return nil
	}
	s, err := c.passwordSession(r.Header.Get("Sasl-Mechanism"), user, password)
	if err != nil {
		return nil
	}
	return &s
}
