package console

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"kvorum/console/web"
)

// serveUsers serves logged-in users, and shows the login page to all others.
func (c *Console) serveUsers(w http.ResponseWriter, r *http.Request) {
	if !c.isSecureTransport(r) {
		c.fail(w, r, http.StatusForbidden, "Cannot log in without TLS, because your password and data would be exposed on the network. Use HTTPS "+
			"(kvorum.metrics.security.protocol=SSL), or connect from the node's own host, for example through ssh -L. Behind a TLS proxy, set "+
			"kvorum.console.public.url and have the proxy send X-Forwarded-Proto.")
		return
	}
	if c.handleOAuth(w, r) {
		return
	}
	sess := cmp.Or(c.byPassword(r), c.byToken(r))
	hasCookie := false
	if cookie, err := r.Cookie(c.cookie); sess == nil && err == nil && r.Header.Get("Authorization") == "" {
		sess = c.sessions.find(cookie.Value, r.Header.Get("HX-Request") != "", time.Now())
		hasCookie = sess != nil
	}
	if sess == nil {
		sess = c.apiSessionByCertificate(r)
	}
	if strings.HasPrefix(r.URL.Path, "/assets/") {
		c.serve(w, r, sess)
		return
	}
	if sess == nil || isLoginPost(r) {
		c.handleLogin(w, r, sess)
		return
	}
	c.serveRenewed(w, r, sess, hasCookie)
}

// serveRenewed serves a session whose credential is valid or can be renewed. Logout is always allowed.
func (c *Console) serveRenewed(w http.ResponseWriter, r *http.Request, sess *session, hasCookie bool) {
	if r.URL.Path == logoutPath {
		c.serve(w, r, sess)
		return
	}
	switch err := sess.renew(r.Context()); {
	case errors.Is(err, errSessionExpired):
		c.end(r.Context(), sess)
		c.showLogin(w, r, http.StatusForbidden, err.Error())
	case err != nil:
		c.fail(w, r, http.StatusBadGateway, err.Error())
	case hasCookie:
		c.serve(w, r, sess)
	default:
		// Each API request is a login. It must succeed before the console reads the body or uses the share of the user that the request names.
		if err := c.verifyAccess(r, sess); err != nil {
			c.fail(w, r, web.StatusOf(err), err.Error())
			return
		}
		c.serve(w, r, sess)
	}
}

// serveAnonymous serves any client that can reach the port.
func (c *Console) serveAnonymous(w http.ResponseWriter, r *http.Request) {
	if !c.allowedHost(r) {
		c.fail(w, r, http.StatusForbidden, "Host name not allowed. This console has no authentication, so it accepts only IP addresses and the host names in its "+
			"node's configuration, such as kvorum.console.public.url. Otherwise another site could "+
			"point its own name here (DNS rebinding) and read the console through your browser.")
		return
	}
	c.serve(w, r, c.tokenSession())
}

// allowedHost reports whether the request's host name is one that no other site can own: an IP address, a configured name, or a name without dots. With
// TLS, the server certificate guarantees that.
func (c *Console) allowedHost(r *http.Request) bool {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	_, err := netip.ParseAddr(host)
	return r.TLS != nil || err == nil || !strings.Contains(host, ".") || strings.EqualFold(host, c.options.PublicURL.Host) ||
		slices.ContainsFunc(c.options.AllowedHosts, func(name string) bool { return strings.EqualFold(name, host) })
}
