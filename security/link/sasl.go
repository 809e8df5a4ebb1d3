package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/errcode"
)

// setUpSecured authenticates, if the listener requires it, and negotiates API versions before the first request.
func (c *Conn) setUpSecured(ctx context.Context) (err error) {
	if c.options.Foreign {
		err = c.negotiate(ctx)
	}
	if err == nil && c.securedConn.mechanism != nil {
		err = c.startSession(ctx)
	}
	// With TLS 1.3, the server verifies the client certificate after the client has completed its handshake. Without SASL, only the first response
	// confirms that the certificate was accepted.
	if err == nil && !c.options.Foreign && (c.options.Negotiate || c.securedConn.mechanism == nil) {
		err = c.negotiate(ctx)
	}
	if err != nil {
		err = explainAlert(c.pendingAlert(err))
	}
	c.securedConn.outcome(ctx, err)
	return err
}

// pendingAlert returns the TLS alert that the peer sent before it closed the connection, or err if there is none.
func (c *Conn) pendingAlert(err error) error {
	if peerClosed(err) { // the read cannot block on a closed connection
		if _, why := c.socket.Read(make([]byte, 1)); isAlert(why) {
			return why
		}
	}
	return err
}

// startSession authenticates with SASL. It is called when the connection is opened and whenever the session is about to expire (KIP-368).
func (c *Conn) startSession(ctx context.Context) error {
	start := time.Now()
	lifetime, err := c.authenticate(ctx)
	if err != nil {
		return fmt.Errorf("authenticate to %s %s with %s: %w", c.options.Peer, c.to, c.securedConn.mechanism.Name(), err)
	}
	c.reauthAt = time.Time{}
	if lifetime > 0 {
		c.reauthAt = start.Add(lifetime * 85 / 100) // the earliest point at which the Java client reauthenticates
	}
	return nil
}

// authenticate runs the SASL exchange and returns the session lifetime. 0 means that the session lasts as long as the connection.
func (c *Conn) authenticate(ctx context.Context) (lifetime time.Duration, err error) {
	hello := kmsg.NewPtrSASLHandshakeRequest()
	hello.Version, hello.Mechanism = 1, c.securedConn.mechanism.Name()
	body, err := c.exchange(ctx, hello)
	if err != nil {
		return 0, err
	}
	if resp := body.(*kmsg.SASLHandshakeResponse); resp.ErrorCode != 0 {
		return 0, fmt.Errorf("%w; the peer supports %v", errcode.Code(resp.ErrorCode).Err(), resp.SupportedMechanisms)
	}
	session, token, err := c.securedConn.mechanism.Authenticate(ctx, c.to.Host)
	for done := false; err == nil && (!done || len(token) > 0); {
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.Version, req.SASLAuthBytes = 1, token
		if version, ok := c.HighestVersion(req); ok {
			req.Version = min(req.Version, version)
		}
		if body, err = c.exchange(ctx, req); err != nil {
			break
		}
		resp := body.(*kmsg.SASLAuthenticateResponse)
		if resp.ErrorCode != 0 {
			return 0, authError(resp)
		}
		lifetime, token = time.Duration(resp.SessionLifetimeMillis)*time.Millisecond, nil
		if err = c.checkIterations(resp.SASLAuthBytes); err != nil {
			break
		}
		if !done { // otherwise this was the client's final token, which gets no challenge
			done, token, err = session.Challenge(bytes.Clone(resp.SASLAuthBytes))
		}
	}
	return lifetime, err
}

// maxScramIterations is far above Apache Kafka's limit of 16,384, and takes less than a second.
const maxScramIterations = 1 << 20

// checkIterations keeps a peer from demanding hours of hashing, which could not be interrupted. The iteration count is the third attribute of
// the server's first SCRAM message (RFC 5802).
func (c *Conn) checkIterations(challenge []byte) error {
	attributes := bytes.SplitN(challenge, []byte(","), 4)
	if !strings.HasPrefix(c.securedConn.mechanism.Name(), "SCRAM") || len(attributes) < 3 {
		return nil
	}
	if n, _ := strconv.Atoi(string(bytes.TrimPrefix(attributes[2], []byte("i=")))); n > maxScramIterations {
		return fmt.Errorf("the peer requires more than %d SCRAM iterations; create the user with fewer", maxScramIterations)
	}
	return nil
}

// authError returns the error of a failed SaslAuthenticate response, with the peer's message if it has one.
func authError(resp *kmsg.SASLAuthenticateResponse) error {
	if resp.ErrorMessage != nil && *resp.ErrorMessage != "" {
		return errors.New(*resp.ErrorMessage)
	}
	return errcode.Code(resp.ErrorCode).Err()
}
