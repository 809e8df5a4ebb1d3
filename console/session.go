package console

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/bounded/httplimit"
	"kvorum/security/login"
)

// session is the identity with which a user accesses the cluster.
type session struct {
	secret      string // shared only with the browser
	user        string // "" for holders of the console's token, and for API requests with an OAuth token
	subject     string // identifies the user of an OAuth token, in both the browser and the API
	access      admin.Access
	controllers *login.Settings
	credential  credential // nil for password logins
	began, used time.Time  // guarded by sessions.mu
}

// credential is a token that authenticates a user for a limited time.
type credential interface {
	// renew is called before each use. It returns errSessionExpired if the user must log in again.
	renew(context.Context, time.Time) error
	// rejected is called when the cluster rejects the credential.
	rejected(time.Time)
	// end is called when the user logs out.
	end(context.Context)
}

// renew ensures that the credential stays valid long enough to load a page. It returns errSessionExpired if the user must log in again.
func (s *session) renew(ctx context.Context) error {
	if s.credential == nil {
		return nil
	}
	return s.credential.renew(ctx, time.Now())
}

// principal returns the principal of the session, or "" if only the brokers know it.
func (s *session) principal() string {
	_, oauth := s.credential.(*tokens) // The brokers may derive the principal from another claim than the name that the console shows.
	switch {
	case s.user != "" && !oauth:
		return "User:" + s.user
	case s.access.Security.SASL() == nil && s.access.Security.TLS("") == nil:
		return "User:ANONYMOUS"
	}
	return ""
}

// connectFailed acts on an error that means that the cluster has rejected the session's credentials. A token may be renewed, but a rejected password
// ends the session, so that a later user with the same name and password does not revive it.
func (c *Console) connectFailed(s *session, err error) {
	switch {
	case !errors.Is(err, kerr.SaslAuthenticationFailed):
	case s.credential != nil:
		s.credential.rejected(time.Now())
	default:
		c.sessions.end(s)
	}
}

// owner returns the name under which the session's use of shared resources is counted, or "" if the console has no login.
func (s *session) owner() string { return cmp.Or(s.subject, s.user) }

// ownerOf returns the user of a request that has a session, or the peer's address if the console has no login.
func ownerOf(r *http.Request) fair.Owner {
	return httplimit.OwnerOf(sessionOf(r.Context()).owner(), r.RemoteAddr)
}

type sessionKey struct{}

func (s *session) in(ctx context.Context) context.Context {
	return context.WithValue(ctx, sessionKey{}, s)
}

func sessionOf(ctx context.Context) *session {
	s, _ := ctx.Value(sessionKey{}).(*session)
	return s
}

// formToken returns the CSRF token that every mutating form includes. Other sites can make a browser submit a form, but cannot read the token.
func (s *session) formToken() string {
	mac := hmac.New(sha256.New, []byte(s.secret))
	mac.Write([]byte("forms"))
	return hex.EncodeToString(mac.Sum(nil))
}

func (s *session) validFormToken(formToken string) bool {
	return hmac.Equal([]byte(formToken), []byte(s.formToken()))
}
