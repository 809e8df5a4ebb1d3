package console

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/security"
	"kvorum/config"
	"kvorum/console/markup"
	"kvorum/console/web"
)

// certificatePath is the route for logging in with a client certificate.
const certificatePath = "/login/certificate"

// delegatedLife is the lifetime of a delegation token issued for the owner of a client certificate. A session continues with a new token. The token
// of an abandoned session is valid for at most this long.
const delegatedLife = time.Hour

// certPrincipal returns the principal of the request's client certificate, or "" if there is none or certificate login is unavailable. The console
// does not have the user's private key, so it authenticates to the brokers with a delegation token (KIP-48). Only a super user can create a token for
// another principal (KIP-373).
func (c *Console) certPrincipal(r *http.Request) (string, error) {
	if c.options.CertPrincipal == nil || c.options.Watcher == nil || !c.acceptsMechanism(config.ScramSHA512) || c.throughProxy(r) {
		return "", nil
	}
	if ends := certExpiry(r); !ends.IsZero() && time.Now().After(ends) { // The certificate expired after the TLS handshake.
		return "", errCertExpired(ends)
	}
	return c.options.CertPrincipal(r)
}

// certExpiry returns the expiry time of the request's client certificate, or the zero time if there is none.
func certExpiry(r *http.Request) (ends time.Time) {
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		ends = r.TLS.PeerCertificates[0].NotAfter
	}
	return ends
}

func errCertExpired(at time.Time) error {
	return fmt.Errorf("your certificate expired on %s", at.UTC().Format(time.DateTime))
}

// certificateForm returns the login button for a browser that presents a client certificate.
func (c *Console) certificateForm(r *http.Request, page string) markup.Part {
	principal, err := c.certPrincipal(r)
	switch {
	case err != nil:
		return problem("Cannot log in with your client certificate: " + err.Error())
	case principal == "":
		return markup.Parts{}
	}
	return markup.El("form", markup.A("method", "post"), markup.Local("action", withReturnPage(certificatePath, page)),
		markup.El("button", markup.Text("Log in as "+principal+" with your certificate")))
}

// byCertificate returns a session for the owner of the request's client certificate.
func (c *Console) byCertificate(r *http.Request) (session, error) {
	principal, err := c.certPrincipal(r)
	if err != nil {
		return session{}, err
	}
	if principal == "" {
		return session{}, errors.New("no client certificate that can be used to log in")
	}
	s := c.delegated(principal, certExpiry(r))
	if err := s.renew(r.Context()); err != nil {
		return session{}, err
	}
	if err := c.verifyAccess(r, &s); err != nil {
		s.credential.end(r.Context())
		return session{}, err
	}
	return s, nil
}

// apiSessionByCertificate returns the session of an API client that presents only a client certificate. API clients send no cookie, so all clients
// with the same principal share a session.
func (c *Console) apiSessionByCertificate(r *http.Request) *session {
	if !web.IsAPIRequest(r) || r.Header.Get("Authorization") != "" {
		return nil
	}
	principal, err := c.certPrincipal(r)
	if err != nil || principal == "" {
		return nil
	}
	mac := hmac.New(sha256.New, []byte(c.token))
	mac.Write([]byte("certificate " + principal))
	return c.sessions.join(hex.EncodeToString(mac.Sum(nil)), c.delegated(principal, time.Time{}), time.Now())
}

// delegated returns a session for the owner of a certificate. The session expires at ends, together with the certificate. Pass the zero time for
// clients whose certificate is checked on every request.
func (c *Console) delegated(principal string, ends time.Time) session {
	d := &delegated{as: *c.options.Watcher, by: c.options.WatcherName, owner: principal, ends: ends}
	s := session{user: strings.TrimPrefix(principal, "User:"), credential: d, access: c.options.Access}
	s.access.Security = s.access.Security.Delegated(d.login)
	return s
}

// delegated is a delegation token that the cluster issues for another principal.
type delegated struct {
	as        admin.Access // access of a super user
	by, owner string       // principals of the super user and of the token's owner
	ends      time.Time    // zero if it never expires

	mu    sync.Mutex
	token security.Token
	lease lease
}

func (d *delegated) login() (id, password string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.token.ID, base64.StdEncoding.EncodeToString(d.token.HMAC)
}

// renew implements credential.
func (d *delegated) renew(ctx context.Context, now time.Time) error {
	if !d.ends.IsZero() && now.After(d.ends) {
		return fmt.Errorf("%w: %w", errSessionExpired, errCertExpired(d.ends))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lease.renew(ctx, now, d.next)
}

// rejected implements credential.
func (d *delegated) rejected(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lease.rejected(now)
}

func (d *delegated) next(ctx context.Context) (life time.Duration, err error) {
	c, err := admin.Connect(ctx, d.as)
	if err != nil {
		return 0, fmt.Errorf("certificate login failed: %w", err)
	}
	defer c.Close()
	wanted := security.NewToken{Owner: d.owner, Life: delegatedLife}
	if d.by != "" {
		wanted.Renewers = []string{d.by} // A renewer is allowed to expire the token.
	}
	token, err := security.CreateToken(ctx, c, wanted)
	if err != nil {
		return 0, fmt.Errorf("certificate login failed: %w", err)
	}
	d.token = token
	_, _ = cluster.AwaitApplied(ctx, c)         // Brokers reject the token until they have it. If waiting fails, try the token anyway.
	return token.Expires.Sub(token.Issued), nil // Both times are from the controller's clock.
}

// end expires the token. If that request fails, the token still expires at the end of its lifetime.
func (d *delegated) end(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.token.ID == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pageTimeout)
	defer cancel()
	if c, err := admin.Connect(ctx, d.as); err == nil {
		defer c.Close()
		_, _ = security.ExpireToken(ctx, c, d.token.ID, 0)
	}
}
