// Package sasl implements the server side of the SASL mechanisms that Apache Kafka supports: PLAIN, SCRAM with passwords or delegation tokens,
// OAUTHBEARER and GSSAPI (Kerberos). The caller supplies randomness and credentials.
//
//kvorum:pure
package sasl

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"time"
)

// Exchange is one SASL authentication in progress.
type Exchange interface {
	// Next processes a client message and returns the response. Authentication has succeeded when Next returns an identity. After an error, which is
	// often a *Refusal, Next must not be called again. The exception is a *PendingFailure, which comes with a response and is followed by one more call. An
	// error with a Claimed() string method carries the user name that the client presented.
	Next(msg []byte) (answer []byte, identity *Identity, err error)
}

// Identity is an authenticated user.
type Identity struct {
	User string
	// Token is true if the client used a delegation token. User is then the token's owner.
	Token bool
	// Expires is when the credential expires. Zero means never.
	Expires time.Time
}

// MinLifetime is the minimum remaining lifetime of a credential. With less, the session would expire before the client's first request.
const MinLifetime = time.Second

// userError is an authentication error with the user name that the client presented. The name is not part of the error text.
type userError struct {
	error
	user string
}

func (t *userError) Unwrap() error   { return t.error }
func (t *userError) Claimed() string { return t.user }

// Refusal is an authentication error whose text may be sent to the client. Other errors are not sent, because they could reveal which users exist.
type Refusal struct{ text string }

// Refuse returns a Refusal with a formatted message.
func Refuse(format string, args ...any) *Refusal { return &Refusal{fmt.Sprintf(format, args...)} }

// Error implements error.
func (r *Refusal) Error() string { return r.text }

// Next implements Exchange. It fails for any client message.
func (r *Refusal) Next([]byte) ([]byte, *Identity, error) { return nil, nil, r }

// These messages match Apache Kafka's, because users search for them.
var (
	errPassword = &Refusal{"Authentication failed: Invalid username or password"}
	errAuthzID  = &Refusal{"Authentication failed: Client requested an authorization id that is different from username"}
)

// Plain is a PLAIN exchange (RFC 4616) against a map of user names to passwords.
type Plain struct{ Passwords map[string]string }

// Next implements Exchange. Its timing reveals neither whether the user exists nor how much of the password is correct.
func (p Plain) Next(msg []byte) (response []byte, identity *Identity, err error) {
	parts := bytes.SplitN(msg, []byte{0}, 4) // one more than is valid, to detect extra fields
	switch {
	case len(parts) != 3:
		return nil, nil, Refuse("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts))
	case len(parts[1]) == 0:
		return nil, nil, Refuse("Authentication failed: username not specified")
	case len(parts[2]) == 0: // usually caused by an unset variable
		return nil, nil, &userError{Refuse("Authentication failed: password not specified"), string(parts[1])}
	}
	user := string(parts[1])
	want, known := p.Passwords[user]
	given, right := sha256.Sum256(parts[2]), sha256.Sum256([]byte(want))
	if subtle.ConstantTimeCompare(given[:], right[:]) != 1 || !known || want == "" {
		return nil, nil, &userError{errPassword, user}
	}
	if len(parts[0]) > 0 && !bytes.Equal(parts[0], parts[1]) {
		return nil, nil, &userError{errAuthzID, user}
	}
	return nil, &Identity{User: user}, nil
}
