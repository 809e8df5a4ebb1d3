package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/internal/kafka"
	"kvorum/internal/resolver"
	"kvorum/security/login"
)

// Dialer connects to other nodes, using TLS and SASL if their listeners require them. Create it with NewDialer. It is safe for concurrent use.
type Dialer struct {
	listeners   map[string]*clientSecurity
	names       *resolver.Resolver
	cluster     atomic.Pointer[Cluster] // nil until Watch is called
	kdcProblems sync.Map                // listener name to a []problem.Problem
}

// NewDialer loads the client security config for each listener name in peers (config.Node.Peers).
func NewDialer(peers map[string]map[string]string, log *slog.Logger) (*Dialer, error) {
	d := &Dialer{listeners: map[string]*clientSecurity{}, names: resolver.System}
	for name, properties := range peers {
		loaded, err := newClientSecurity(name, properties, log)
		if err != nil {
			return nil, fmt.Errorf("client security config for listener %s: %w", name, err)
		}
		d.listeners[name] = loaded
	}
	return d, nil
}

// Renew applies changed properties to new connections. Existing connections are not affected. If the new properties of a listener are invalid, Renew
// returns an error and keeps the previous ones.
func (d *Dialer) Renew(peers map[string]map[string]string) error {
	var errs []error
	for name, sec := range d.listeners {
		if next := peers[name]; next != nil {
			if err := sec.renew(next); err != nil {
				errs = append(errs, fmt.Errorf("client security config for listener %s: %w", name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// Dial connects to a listener of any security protocol. As in Apache Kafka, the local configuration determines the protocol of each listener name
// that it defines, so a peer cannot force a plaintext connection by registering its listener as PLAINTEXT.
//
// If the host name of a known peer does not resolve, Dial uses its last known address. Only Open verifies the peer at such an address, and it
// authenticates first. Dial therefore requires DNS if the authentication would expose a secret.
func (d *Dialer) Dial(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
	sec := d.listeners[to.Listener]
	if !resolver.IsName(to.Host) || len(d.nodesAt(to)) == 0 || sec != nil && sec.current().ExposesSecret() {
		return d.dialResolved(ctx, to)
	}
	var remembered bool
	conn, err := d.dialOver(ctx, to, func(ctx context.Context, address string) (socket net.Conn, err error) {
		socket, remembered, err = d.names.Dial(ctx, net.Dialer{}, address)
		return socket, err
	})
	if err == nil && remembered {
		conn = &rememberedConn{Conn: conn, dialer: d}
	}
	return conn, err
}

// dialResolved is like Dial, but never uses a remembered address.
func (d *Dialer) dialResolved(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
	return d.dialOver(ctx, to, d.names.DialResolved)
}

// dialSocket opens a TCP connection to host:port.
type dialSocket func(ctx context.Context, address string) (net.Conn, error)

func (d *Dialer) dialOver(ctx context.Context, to kafka.Endpoint, connect dialSocket) (net.Conn, error) {
	sec := d.listeners[to.Listener]
	if sec == nil {
		return dialPlaintext(ctx, to, connect)
	}
	return dial(ctx, to, connect, sec.current(), sec.outcome)
}

// DialWith returns a Dial that uses the given client settings. Nil settings mean PLAINTEXT.
func DialWith(s *login.Settings) Dial {
	if s.TLS("") == nil && s.SASL() == nil {
		return Plaintext
	}
	return func(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
		return dial(ctx, to, resolver.System.DialResolved, s, func(kafka.Endpoint, error) {})
	}
}

func dial(ctx context.Context, to kafka.Endpoint, connect dialSocket, settings *login.Settings, report func(kafka.Endpoint, error)) (net.Conn, error) {
	socket, err := connect(ctx, to.String())
	if err != nil {
		return nil, err
	}
	in := &securedConn{Conn: socket, to: to, report: report, mechanism: settings.SASL()}
	if own := settings.TLS(to.Host); own != nil {
		over := tls.Client(socket, alwaysPresentCertificate(own))
		if err := over.HandshakeContext(ctx); err != nil {
			socket.Close()
			err = explainHandshakeError(err)
			in.outcome(ctx, err)
			return nil, err
		}
		in.Conn = over
	}
	return in, nil
}

// securedConn is a connection to a listener that requires TLS or SASL. Open completes the setup with SASL authentication, which uses Kafka requests.
type securedConn struct {
	net.Conn
	to        kafka.Endpoint
	report    func(kafka.Endpoint, error) // receives the result of the setup; nil on success
	mechanism sasl.Mechanism              // nil without SASL
}

// outcome reports the result of the connection setup, unless the caller canceled the attempt.
func (c *securedConn) outcome(ctx context.Context, err error) {
	if !errors.Is(context.Cause(ctx), context.Canceled) {
		c.report(c.to, err)
	}
}

// alwaysPresentCertificate makes the client present a certificate even if none was issued by a CA that the server listed. The server then logs which
// certificate it does not trust, instead of a missing certificate.
func alwaysPresentCertificate(c *tls.Config) *tls.Config {
	if own := c.Certificates; len(own) > 0 {
		c.GetClientCertificate = func(wanted *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			for i := range own {
				if wanted.SupportsCertificate(&own[i]) == nil {
					return &own[i], nil
				}
			}
			return &own[0], nil
		}
	}
	return c
}

// explainHandshakeError adds the most likely cause to a TLS handshake error.
func explainHandshakeError(err error) error {
	var other tls.RecordHeaderError
	switch {
	case errors.As(err, &other):
		return fmt.Errorf("the listener does not use TLS: %w", err)
	case peerClosed(err):
		return fmt.Errorf("the peer closed the connection, so the listener may not use TLS: %w", err)
	}
	return explainAlert(err)
}

// explainAlert clarifies that a TLS alert from the peer concerns this node's certificate or TLS settings.
func explainAlert(err error) error {
	if isAlert(err) {
		return fmt.Errorf("the peer rejected this node's certificate or TLS settings: %w", err)
	}
	return err
}

// peerClosed reports whether err means that the peer closed the connection.
func peerClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// isAlert reports whether err is a TLS alert sent by the peer.
func isAlert(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error"
}

// User returns the user with whose password the node authenticates on a listener, or "". d may be nil.
func (d *Dialer) User(listener string) (user string) {
	if d == nil {
		return ""
	}
	for name, settings := range d.Settings {
		if name == listener {
			_, user, _, _ = settings.Password()
		}
	}
	return user
}
