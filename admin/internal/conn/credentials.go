package conn

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/config"
	"kvorum/security/login"
)

// credentialError is a failure of the client's side of SASL. The node has responded, so a network error in it is about an identity provider or a KDC.
type credentialError struct {
	mechanism sasl.Mechanism
	cause     error
}

// errCredentialsPending is the cause if a request times out while the mechanism is still waiting for its credentials.
var errCredentialsPending = errors.New("timed out while obtaining the credentials")

func (e *credentialError) Error() string {
	cause := strings.ReplaceAll(strings.TrimSpace(e.cause.Error()), "\n", "; ") // Each KDC has its own line.
	return fmt.Sprintf("%s authentication failed on the client: %s: %s", e.mechanism.Name(), cause, e.remedy())
}

// Unwrap lets a long-running client retry after a temporary failure.
func (e *credentialError) Unwrap() error { return e.cause }

func (e *credentialError) remedy() string {
	const endpoint = "sasl.oauthbearer.token.endpoint.url"
	switch name := e.mechanism.Name(); {
	case login.IsIAM(e.mechanism):
		return "check that the source of the AWS credentials is reachable"
	case name == config.OAuthBearer && errors.As(e.cause, new(*login.PermanentError)):
		return "check the OAuth client ID, client secret and scope, and " + endpoint
	case name == config.OAuthBearer && untrusted(e.cause):
		return "check the OAuth provider's certificate, and the ssl.truststore.location option in sasl.jaas.config"
	case name == config.OAuthBearer:
		return "check that the OAuth provider or token file in " + endpoint + " is available"
	case name == config.GSSAPI && (errors.Is(e.cause, login.ErrNoKDC) || errors.Is(e.cause, errCredentialsPending)):
		return "check that the KDCs in krb5.conf are running and reachable over TCP"
	case name == config.GSSAPI:
		return "check the principal and its keytab or ticket cache in sasl.jaas.config, and sasl.kerberos.service.name"
	}
	return "check the credentials and sasl.mechanism"
}

func isCredentialError(err error) bool { return errors.As(err, new(*credentialError)) }

// trackedMechanism marks the errors of a SASL mechanism, which franz-go returns like the errors of the connection.
type trackedMechanism struct {
	sasl.Mechanism
	// pending, unless it is nil, is set from the request for credentials until the mechanism has them.
	pending *atomic.Bool
}

// Authenticate implements sasl.Mechanism.
func (m trackedMechanism) Authenticate(ctx context.Context, host string) (_ sasl.Session, _ []byte, err error) {
	if m.pending != nil {
		m.pending.Store(true)
		defer func() { m.pending.Store(err != nil) }()
	}
	session, first, err := m.Mechanism.Authenticate(ctx, host)
	return trackedSession{session, m}, first, m.mark(err)
}

// mark leaves the errors unchanged that already describe an authentication failure.
func (m trackedMechanism) mark(err error) error {
	if err == nil || errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, login.ErrIAMSigning) {
		return err
	}
	return &credentialError{m.Mechanism, err}
}

type trackedSession struct {
	sasl.Session
	mechanism trackedMechanism
}

// Challenge implements sasl.Session.
func (s trackedSession) Challenge(challenge []byte) (bool, []byte, error) {
	done, response, err := s.Session.Challenge(challenge)
	return done, response, s.mechanism.mark(err)
}

// credentialsFailure returns the error to report if a node has responded, but the client could not obtain its credentials or complete the TLS
// handshake. Otherwise it returns nil.
func credentialsFailure(addresses []string, failed []error) error {
	var found *credentialError
	for _, err := range failed {
		if errors.Is(err, login.ErrIAMSigning) {
			return err
		}
		if e, ok := errors.AsType[*credentialError](err); ok && (found == nil || errors.Is(found, errCredentialsPending)) {
			found = e
		}
	}
	switch {
	case found != nil:
		return errors.New(found.Error()) // Callers would attribute a wrapped network error to the cluster.
	case slices.ContainsFunc(failed, untrusted):
		return fmt.Errorf("the TLS handshake failed at %s: check the truststore, and the names and expiry of the node's certificate", Reasons(addresses, failed))
	case slices.ContainsFunc(failed, tlsAlert):
		return fmt.Errorf("the TLS handshake was rejected at %s: check the client certificate (ssl.keystore.location), and the node's log",
			Reasons(addresses, failed))
	}
	return nil
}

// untrusted reports whether the client has rejected a server's certificate.
func untrusted(err error) bool {
	return errors.As(err, new(x509.UnknownAuthorityError)) || errors.As(err, new(x509.HostnameError)) || errors.As(err, new(x509.CertificateInvalidError))
}

// tlsAlert reports whether a server has sent a TLS alert. Package tls does not export the type of that error.
func tlsAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}
