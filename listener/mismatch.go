package listener

import (
	"errors"
	"fmt"
	"strings"

	"kvorum/internal/kafka"
)

// mismatch is a kind of protocol mismatch between a client and the listener. It means that the client has the wrong port or settings, and often many
// clients do. Each kind has its own log rate limit, so that one kind cannot hide another.
type mismatch uint8

const (
	withoutTLS mismatch = iota
	withTLS
	withHTTP
	withoutSASL
	unexpectedSASL
)

// mismatchError describes a protocol mismatch for the log.
type mismatchError struct {
	kind mismatch
	text string
}

// Error implements error.
func (e *mismatchError) Error() string { return e.text }

// mismatch returns a mismatchError. does describes what the client did wrong.
func (c *conn) mismatch(kind mismatch, does string) error {
	return &mismatchError{kind, fmt.Sprintf("the client %s (security.protocol=%s)", does, c.l.security())}
}

// failure returns the close reason for a connection whose handler returned err.
func (c *conn) failure(err error) Reason {
	switch {
	case c.session.auth != nil && !c.session.open:
		return AuthFailed
	case errors.As(err, new(*mismatchError)):
		return BadRequest
	}
	return HandlerFailed
}

// security returns the security protocol of the listener.
func (l *Listener) security() kafka.SecurityProtocol {
	switch {
	case l.cfg.TLS != nil && l.cfg.Authenticate != nil:
		return kafka.SASLSSL
	case l.cfg.TLS != nil:
		return kafka.SSL
	case l.cfg.Authenticate != nil:
		return kafka.SASLPlaintext
	}
	return kafka.Plaintext
}

// logClass returns the rate limit class of the log line for a closed connection.
func logClass(why Reason, err error) string {
	if m := (*mismatchError)(nil); errors.As(err, &m) {
		return fmt.Sprint("mismatch ", m.kind)
	}
	return why.String()
}

// detectOtherProtocol returns a mismatchError if head is the start of a TLS handshake or an HTTP request, and nil otherwise.
func (c *conn) detectOtherProtocol(head []byte) error {
	switch text := string(head); {
	case c.under == nil && head[0] == 0x16 && head[1] == 0x03:
		return c.mismatch(withTLS, "uses TLS, but this listener does not")
	case strings.HasPrefix(text, "GET /"), strings.HasPrefix(text, "HEAD /"), strings.HasPrefix(text, "POST /"):
		return c.mismatch(withHTTP, "sent an HTTP request to a Kafka listener")
	}
	return nil
}
