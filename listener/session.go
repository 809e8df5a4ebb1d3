package listener

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Authenticator authenticates the client of one connection, and re-authenticates it before its session expires (KIP-368). Step receives only
// SaslHandshake and SaslAuthenticate requests, and returns a Login when the result is known. Until then the client may send only those requests and
// ApiVersions, in frames of at most Config.MaxLoginBytes and within Config.AuthTimeout. If Step returns an error, the listener sends the response, if
// any, and closes the connection.
type Authenticator interface {
	Step(ctx context.Context, r *Request) (Response, *Login, error)
}

// Login is the result of an authentication.
type Login struct {
	Principal protocol.Principal
	// Expires is when the session expires unless the client re-authenticates. Zero means never.
	Expires time.Time
	// Standing returns the current state of the credential, and must not block. It is nil if the node cannot learn of a revocation, as with Kerberos.
	Standing func(now time.Time) Standing
	// Refused is set, without the other fields, if the response reports a failure that the client must acknowledge, as in OAUTHBEARER. The client then
	// receives the error and the connection is closed.
	Refused error
}

// session is the SASL state of a connection. Only the goroutine that handles requests uses it.
//
//	authenticating ──▶ open ──(expiry)──▶ expired
//	      ▲             │                    │
//	      └─────────────┴───SaslHandshake────┘
//
// Re-authentication starts only after all earlier requests have their responses, and no other request runs concurrently with it.
type session struct {
	auth  Authenticator // nil if the listener does not use SASL
	open  bool          // the client is authenticated and is not re-authenticating
	begun bool          // the client has sent a SaslHandshake request
	ends  time.Time     // session expiry; zero means never
	again time.Time     // start of the latest re-authentication; zero if there has been none
}

// minReauthInterval is the minimum time between re-authentications on a connection, as in Apache Kafka.
const minReauthInterval = time.Second

var errSessionExpired = errcode.New(errcode.SASLAuthenticationFailed, "SASL session expired and the client did not re-authenticate")

// admit checks a request on a SASL listener against the session state. received is when the request arrived. admit reports whether the request is part of
// authentication, and returns an error if it must not be served.
func (c *conn) admit(key protocol.Key, received, now time.Time) (login bool, err error) {
	s := &c.session
	switch {
	case c.sessionEnded.Load():
		return false, errSessionExpired
	case !s.open && !s.again.IsZero() && now.Sub(s.again) > c.l.cfg.AuthTimeout:
		return false, errSessionExpired
	case !s.open && !isLogin(key) && key != protocol.KeyAPIVersions:
		return false, c.mismatch(withoutSASL, "sent "+key.String()+" without authenticating, but this listener requires SASL")
	case !s.open:
		return isLogin(key), nil
	case key == protocol.KeySASLHandshake && !s.ends.IsZero() && now.Sub(s.again) >= minReauthInterval:
		s.open, s.again = false, now
		return true, nil
	case !s.ends.IsZero() && received.After(s.ends):
		return false, errSessionExpired
	}
	return false, nil
}

func isLogin(key protocol.Key) bool {
	return key == protocol.KeySASLHandshake || key == protocol.KeySASLAuthenticate
}

// authenticate passes a SASL request to the authenticator.
func (c *conn) authenticate(ctx context.Context, r *Request) (Response, error) {
	if shake, ok := r.Body.(*kmsg.SASLHandshakeRequest); ok {
		mechanism := truncateName(shake.Mechanism)
		c.mechanism.Store(&mechanism)
		c.session.begun = true
	}
	resp, login, err := c.session.auth.Step(ctx, r)
	switch {
	case err != nil:
		c.refuse(err)
	case login != nil && login.Refused != nil:
		c.refuse(login.Refused)
	case login != nil:
		c.setPrincipal(&login.Principal)
		c.session.open, c.session.ends = true, login.Expires
		c.bare.Store(false)
		if login.Standing != nil {
			c.grant.Store(&grant{standing: login.Standing})
		}
	case r.Key == protocol.KeySASLHandshake && r.Version == 0:
		c.bare.Store(true)
	}
	return resp, err
}

// refuse records the first failure of an authentication before the client learns of it, because the client then decides how the connection ends.
func (c *conn) refuse(err error) {
	if c.refused.CompareAndSwap(nil, &err) {
		c.l.cfg.Audit.authFailed(c, AuthFailed, err)
	}
}

// rejectSASL responds to a SASL request on a listener that does not use SASL, as Apache Kafka does. If the connection were simply closed, the client
// would retry forever without reporting a reason.
func (c *conn) rejectSASL(ctx context.Context, r *Request) (Response, error) {
	resp, _ := rejectReauthentication(ctx, r) // never returns an error
	return resp, c.mismatch(unexpectedSASL, "attempted SASL authentication, but this listener does not use SASL")
}

// rejectDuringExchange responds to a request that interrupts a SASL exchange, and closes the connection (SaslServerAuthenticator.handleSaslToken).
func rejectDuringExchange(_ context.Context, r *Request) (Response, error) {
	err := errcode.New(errcode.IllegalSASLState, "client sent %s between SaslHandshake and the end of authentication", r.Key)
	return Reply(protocol.Failure(r.Request, err)), err
}

// rejectReauthentication responds to a SASL request from an authenticated client whose session does not expire or has only just started
// (KafkaApis.handleSaslHandshakeRequest).
func rejectReauthentication(_ context.Context, r *Request) (Response, error) {
	return Reply(protocol.Failure(r.Request, errcode.New(errcode.IllegalSASLState, "%s request received after successful authentication", r.Key))), nil
}
