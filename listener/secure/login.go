package secure

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/sasl"
)

// CredentialSource gives access to the node's credential data.
type CredentialSource struct {
	// Image returns the latest metadata image, which holds the SCRAM users and delegation tokens.
	Image func() *image.Image
	// Cluster is the cluster ID, which unauthenticated clients do not know.
	Cluster string
	// Stale reports whether Image is too stale to authenticate user. If Stale is nil, the image is never stale.
	Stale func(user string) bool
}

// errStaleMetadata means that the metadata image is too stale to authenticate a user. The client gets no response. Many clients treat an error
// response as fatal, whereas after a disconnect they retry, also on other brokers.
var errStaleMetadata = errors.New("this broker's SCRAM credentials and delegation tokens are stale because it cannot reach a controller " +
	"(kvorum.serve.without.quorum.logins.max.ms)")

// Logins holds the SASL mechanisms of one listener. Create it with OpenLogins. It is safe for concurrent use.
type Logins struct {
	name      string // listener name
	settings  *config.SASL
	passwords atomic.Pointer[map[string]string] // PLAIN users
	known     CredentialSource
	tokens    tokens
	provider  *provider // nil without OAuth
	service   *service  // nil without Kerberos
}

// OpenLogins returns the Logins for a SASL listener.
func OpenLogins(l *config.Listener, known CredentialSource, log *slog.Logger) (*Logins, error) {
	logins := &Logins{name: l.Name, settings: l.SASL, known: known}
	logins.SetPasswords(l.SASL.Passwords)
	var err error
	if l.SASL.Kerberos != nil {
		if logins.service, err = openService(l.SASL.Kerberos); err != nil {
			return nil, fmt.Errorf("listener %s: configure GSSAPI (Kerberos): %w", l.Name, err)
		}
		logins.service.warnOnHostMismatch(l.Advertised.Host, log.With("listener", l.Name))
	}
	if l.SASL.OAuth == nil {
		return logins, nil
	}
	if logins.provider, err = openProvider(l.SASL.OAuth, log.With("component", "logins", "listener", l.Name)); err != nil {
		return nil, fmt.Errorf("listener %s: sasl.oauthbearer.jwks.endpoint.url: %w", l.Name, err)
	}
	return logins, nil
}

// Watch refreshes the OAuth provider's signing keys until ctx is done.
func (l *Logins) Watch(ctx context.Context) {
	if l.provider != nil {
		l.provider.watch(ctx)
	}
}

// New returns the Authenticator for a new connection.
func (l *Logins) New() listener.Authenticator { return &authenticator{Logins: l} }

// authenticator holds the SASL state of one connection (SaslServerAuthenticator). The client first selects a mechanism, and both sides then exchange
// its tokens.
type authenticator struct {
	*Logins
	mechanism string              // from the first authentication; re-authentication must use the same
	exchange  sasl.Exchange       // nil unless an authentication is in progress
	identity  *protocol.Principal // nil until the first authentication succeeds
	// standingOf returns the standing of the credential that the exchange has used for an identity. It is nil for OAuth and Kerberos.
	standingOf func(*sasl.Identity) standing
}

// Step implements listener.Authenticator.
func (l *authenticator) Step(ctx context.Context, r *listener.Request) (listener.Response, *listener.Login, error) {
	if req, ok := r.Body.(*kmsg.SASLHandshakeRequest); ok {
		resp, err := l.handshake(req)
		if err != nil {
			r.Delay(ctx, l.settings.FailureDelay)
		}
		return listener.Reply(resp), nil, err
	}
	req, resp := r.Body.(*kmsg.SASLAuthenticateRequest), &kmsg.SASLAuthenticateResponse{ErrorMessage: new(string)} // never null, as in Apache Kafka
	if l.exchange == nil {
		resp.ErrorCode = int16(errcode.IllegalSASLState)
		return listener.Reply(resp), nil, errors.New("the client sent SaslAuthenticate before SaslHandshake")
	}
	response, identity, err := l.exchange.Next(req.SASLAuthBytes)
	if err == nil && identity != nil {
		err = l.checkSamePrincipal(identity)
	}
	if last := (*sasl.PendingFailure)(nil); errors.As(err, &last) && !errors.Is(err, errNoKeys) {
		resp.SASLAuthBytes = response
		return listener.Reply(resp), &listener.Login{Refused: fmt.Errorf("%s authentication: %w", l.mechanism, err)}, nil
	}
	if err != nil {
		r.Delay(ctx, l.settings.FailureDelay)
		return l.failureResponse(resp, err), nil, fmt.Errorf("%s authentication: %w", l.mechanism, err)
	}
	resp.SASLAuthBytes = append([]byte{}, response...) // never null
	if identity == nil {
		return listener.Reply(resp), nil, nil
	}
	in, life := l.startSession(identity, time.Now())
	resp.SessionLifetimeMillis = life.Milliseconds()
	return listener.Reply(resp), in, nil
}

// failureResponse returns the response to a failed authentication. It is empty if this node cannot check the credentials.
func (l *authenticator) failureResponse(resp *kmsg.SASLAuthenticateResponse, err error) listener.Response {
	if errors.Is(err, errStaleMetadata) || errors.Is(err, errNoKeys) {
		return listener.Response{}
	}
	text := l.failureMessage(err)
	resp.ErrorCode, resp.ErrorMessage = int16(errcode.SASLAuthenticationFailed), &text
	return listener.Reply(resp)
}

// failureMessage returns the error message for the client. It reveals no more to a password guesser than Apache Kafka does.
func (l *authenticator) failureMessage(err error) string {
	if rejection := (*sasl.Refusal)(nil); errors.As(err, &rejection) {
		return rejection.Error()
	}
	during := "authentication"
	if l.identity != nil {
		during = "re-authentication"
	}
	return "Authentication failed during " + during + " due to invalid credentials with SASL mechanism " + l.mechanism
}

// checkSamePrincipal rejects re-authentication as a different user.
func (l *authenticator) checkSamePrincipal(identity *sasl.Identity) error {
	if l.identity != nil && l.identity.Name != identity.User {
		return sasl.Refuse("Cannot change principals during re-authentication from User.%s: User.%s", l.identity.Name, identity.User)
	}
	return nil
}

// startSession starts a session that lasts for the configured lifetime or until the credential expires, whichever is shorter. A lifetime of 0 means
// that the session never expires.
func (l *authenticator) startSession(identity *sasl.Identity, now time.Time) (in *listener.Login, life time.Duration) {
	life = l.settings.Sessions[l.mechanism]
	if left := identity.Expires.Sub(now); !identity.Expires.IsZero() && (life == 0 || left < life) {
		life = left
	}
	in = &listener.Login{Principal: protocol.Principal{Type: "User", Name: identity.User, TokenAuthenticated: identity.Token}}
	if life > 0 {
		in.Expires = now.Add(life)
	}
	if l.standingOf != nil {
		in.Standing = l.standingOf(identity)
	}
	l.identity, l.exchange = &in.Principal, nil
	return in, life
}

// handshake handles the client's choice of mechanism.
func (l *authenticator) handshake(req *kmsg.SASLHandshakeRequest) (*kmsg.SASLHandshakeResponse, error) {
	resp := &kmsg.SASLHandshakeResponse{SupportedMechanisms: l.settings.Mechanisms}
	switch {
	case l.exchange != nil:
		resp.ErrorCode, resp.SupportedMechanisms = int16(errcode.IllegalSASLState), nil
		return resp, errors.New("the client sent a second SaslHandshake")
	case !slices.Contains(l.settings.Mechanisms, req.Mechanism):
		resp.ErrorCode = int16(errcode.UnsupportedSASLMechanism)
		return resp, fmt.Errorf("the client requested the SASL mechanism %q, which is not in sasl.enabled.mechanisms", req.Mechanism)
	case l.identity != nil && req.Mechanism != l.mechanism:
		l.exchange = sasl.Refuse("SASL mechanism '%s' requested by client is not supported for re-authentication of mechanism '%s'",
			req.Mechanism, l.mechanism)
	default:
		l.mechanism, l.exchange = req.Mechanism, l.begin(req.Mechanism)
	}
	return resp, nil
}

// begin starts an exchange for a mechanism that package config has validated.
func (l *authenticator) begin(mechanism string) sasl.Exchange {
	kind, hash := image.ScramSHA256, sha256.New
	switch mechanism {
	case config.Plain:
		passwords := *l.passwords.Load()
		l.standingOf = func(id *sasl.Identity) standing { return l.plainStanding(id.User, passwords[id.User]) }
		return sasl.Plain{Passwords: passwords}
	case config.OAuthBearer:
		return &sasl.Bearer{Check: l.provider.check}
	case config.GSSAPI:
		return &sasl.GSSAPI{Accept: l.service.accept, User: l.service.user}
	case config.ScramSHA512:
		kind, hash = image.ScramSHA512, sha512.New
	}
	return &sasl.Scram{Hash: hash, Nonce: rand.Text(), Secret: []byte(l.known.Cluster), Find: func(name string, token bool) (*sasl.Credential, error) {
		return l.find(name, token, kind)
	}}
}

// find returns the SCRAM credential of a user or delegation token, or nil if there is none.
func (l *authenticator) find(name string, token bool, kind image.ScramMechanism) (c *sasl.Credential, err error) {
	user, im := name, l.known.Image()
	if token {
		c, err = l.token(name, kind, time.Now())
		l.standingOf = func(id *sasl.Identity) standing { return l.tokenStanding(name, id.Expires) }
	} else if known := im.ScramCredential(name, kind); known != nil {
		c = credential(known, sasl.Identity{User: name})
		follow := l.scramStanding(im, known) // The connection must not retain the image.
		l.standingOf = func(*sasl.Identity) standing { return follow }
	}
	if c != nil {
		user = c.Identity.User
	}
	if l.known.Stale != nil && l.known.Stale(user) {
		return nil, errStaleMetadata
	}
	return c, err
}

func credential(c *image.ScramCredential, of sasl.Identity) *sasl.Credential {
	return &sasl.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations), Identity: of}
}
