package sasl

import (
	"errors"
	"fmt"
	"strings"
)

// Bearer is an OAUTHBEARER exchange (RFC 7628).
type Bearer struct {
	// Check validates a token and returns its identity. Its errors are not sent to the client.
	Check func(token string) (Identity, error)

	refused error
}

// PendingFailure is a failure that is first reported in a challenge. The client must acknowledge it with one more message, and then receives the error.
type PendingFailure struct{ error }

// Unwrap returns the cause of the failure.
func (w *PendingFailure) Unwrap() error { return w.error }

// invalidToken is the only detail that the client receives (OAuthBearerValidatorCallbackHandler).
const invalidToken = `{"status":"invalid_token"}`

// Next implements Exchange.
func (b *Bearer) Next(msg []byte) (response []byte, identity *Identity, err error) {
	if b.refused != nil {
		return nil, nil, fmt.Errorf("%w: %w", Refuse(invalidToken), b.refused)
	}
	token, authzID, err := bearerToken(string(msg))
	if err != nil {
		return nil, nil, err
	}
	id, err := b.Check(token)
	switch {
	case err != nil:
		b.refused = err
		return []byte(invalidToken), nil, &PendingFailure{err}
	case authzID != "" && authzID != id.User:
		return nil, nil, &userError{Refuse("Authentication failed: Client requested an authorization id (%.200s) that is different from "+
			"the token's principal name (%.200s)", authzID, id.User), id.User}
	}
	return nil, &id, nil
}

// maxExtensions limits the SASL extensions that a client can send with its token. Confluent Cloud uses two.
const maxExtensions = 64

// bearerToken parses "n,[a=authzid],^Aauth=Bearer TOKEN^A[name=value^A...]^A". As in Apache Kafka, extensions are accepted and ignored.
func bearerToken(msg string) (token, authzID string, err error) {
	fields := strings.SplitN(msg, "\x01", maxExtensions+4)
	last := len(fields) - 1
	header := strings.SplitN(fields[0], ",", 4)
	if last < 3 || fields[last] != "" || fields[last-1] != "" || len(header) != 3 || header[0] != "n" || header[2] != "" {
		return "", "", errors.New("malformed OAUTHBEARER message (RFC 7628)")
	}
	if id, ok := strings.CutPrefix(header[1], "a="); ok {
		if authzID, err = unescape(id); err != nil {
			return "", "", err
		}
	}
	for _, field := range fields[1 : last-1] {
		if auth, ok := strings.CutPrefix(field, "auth="); ok {
			scheme, rest, _ := strings.Cut(auth, " ")
			if token = strings.TrimLeft(rest, " "); !strings.EqualFold(scheme, "Bearer") || token == "" {
				return "", "", errors.New("the OAUTHBEARER message has no bearer token")
			}
		}
	}
	if token == "" {
		return "", "", errors.New("the OAUTHBEARER message has no token")
	}
	return token, authzID, nil
}
