package listener

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/testkit/testcert"
	"kvorum/protocol"
)

// certified is a TLS that uses the common name of the client certificate as the principal.
type certified struct{ config *tls.Config }

func (c certified) Config() *tls.Config { return c.config }

func (c certified) Principal(state *tls.ConnectionState) (protocol.Principal, error) {
	if len(state.PeerCertificates) == 0 {
		return protocol.Anonymous, nil
	}
	name := state.PeerCertificates[0].Subject.CommonName
	if name == "nobody" {
		return protocol.Principal{}, errors.New("no rule for nobody")
	}
	return protocol.Principal{Type: "User", Name: name}, nil
}

// logBuffer is a log destination that is safe to read while it is written.
type logBuffer struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(p)
}

// await waits until the log contains want.
func (l *logBuffer) await(t *testing.T, want string) {
	t.Helper()
	for deadline := time.Now().Add(soon); ; time.Sleep(time.Millisecond) {
		l.mu.Lock()
		got := l.all.String()
		l.mu.Unlock()
		if strings.Contains(got, want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("log does not contain %q:\n%s", want, got)
		}
	}
}

// startTLS starts a TLS listener with optional client certificates, and returns it with its CA.
func startTLS(t *testing.T, change func(*Config), bind func(*protocol.Handlers[Handler])) (*Listener, *testcert.Authority) {
	t.Helper()
	authority := testcert.New(t, "authority")
	server := &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)},
		ClientCAs:    authority.Pool(), ClientAuth: tls.VerifyClientCertIfGiven,
	}
	return start(t, func(c *Config) {
		c.TLS = certified{server}
		if change != nil {
			change(c)
		}
	}, bind), authority
}

// dialTLS connects with one certificate from the CA for each name.
func dialTLS(t *testing.T, l *Listener, authority *testcert.Authority, names ...string) *client {
	t.Helper()
	config := &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"}
	for _, name := range names {
		config.Certificates = append(config.Certificates, authority.Issue(t, pkix.Name{CommonName: name}, time.Hour))
	}
	c := dial(t, l)
	c.Conn = tls.Client(c.Conn, config)
	return c
}

func TestPrincipalFromClientCertificate(t *testing.T) {
	who := make(chan string, 1)
	l, authority := startTLS(t, nil, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			who <- r.Principal.Name
			return echo(ctx, r)
		})
	})
	for _, names := range [][]string{nil, {"orders"}} {
		if !dialTLS(t, l, authority, names...).served(soon) {
			t.Fatalf("client with certificates for %v was not served", names)
		}
		if got, want := <-who, strings.Join(append(names, "ANONYMOUS")[:1], ""); got != want {
			t.Errorf("client with certificates for %v: got principal %s", names, got)
		}
	}
}

// TestHandshakesThatFail checks that the log explains why a handshake failed.
func TestHandshakesThatFail(t *testing.T) {
	log := new(logBuffer)
	var ends *closes
	l, authority := startTLS(t, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(log, nil)); ends = watch(c) }, bindEcho)
	plain := start(t, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(log, nil)) }, bindEcho)
	untrusted := dial(t, l)
	foreign := testcert.New(t, "another authority").Issue(t, pkix.Name{CommonName: "orders"}, time.Hour)
	untrusted.Conn = tls.Client(untrusted.Conn, &tls.Config{
		RootCAs: authority.Pool(), ServerName: "localhost",
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &foreign, nil },
	})
	for _, c := range []struct {
		name   string
		client *client
		want   string
		why    Reason // 0 if the client connects to the plaintext listener
	}{
		{"plaintext to TLS", dial(t, l), "the client does not use TLS, but this listener requires it (security.protocol=SSL)", AuthFailed},
		{"TLS to plaintext", dialTLS(t, plain, authority), "the client uses TLS, but this listener does not (security.protocol=PLAINTEXT)", 0},
		{"a certificate from an untrusted CA", untrusted, "certificate signed by unknown authority", AuthFailed},
		{"a certificate without a mapping rule", dialTLS(t, l, authority, "nobody"), "no rule for nobody", AuthFailed},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, _ = c.client.Write(protocol.AppendRequest(nil, 1, nil, heartbeat(1))) // may fail, because the server closes the connection
			if _, err := c.client.frame(); err == nil {
				t.Error("the client was served")
			}
			log.await(t, c.want)
			if c.why != 0 {
				ends.want(t, c.why)
			}
		})
	}
}

// TestSlowHandshake checks that a stalled TLS handshake is closed after AuthTimeout.
func TestSlowHandshake(t *testing.T) {
	var ends *closes
	l, _ := startTLS(t, func(c *Config) { c.AuthTimeout = 50 * time.Millisecond; ends = watch(c) }, bindEcho)
	c := dial(t, l)
	c.sendBytes([]byte{0x16, 0x03, 0x01})
	c.ended()
	ends.want(t, AuthTimedOut)
}

// TestTLSCloseNotify checks that the client sees a clean TLS shutdown when the listener closes the connection.
func TestTLSCloseNotify(t *testing.T) {
	retryWithLongerTimes(t, 200*time.Millisecond, func(idle time.Duration) error { return checkCloseNotify(t, idle) })
}

func checkCloseNotify(t *testing.T, idle time.Duration) error {
	var ends *closes
	l, authority := startTLS(t, func(c *Config) { c.IdleTimeout = idle; ends = watch(c) }, bindEcho)
	c := dialTLS(t, l, authority)
	_, _ = c.Write(protocol.AppendRequest(nil, 1, nil, heartbeat(1))) // if this fails, so does the read below
	if _, err := c.frame(); err != nil {
		return fmt.Errorf("connection hit the idle timeout before its first request: %w", err)
	}
	if _, err := c.frame(); err != io.EOF { // a close without close_notify is io.ErrUnexpectedEOF
		return fmt.Errorf("idle connection closed with %w, want EOF", err)
	}
	ends.want(t, Idle)
	return nil
}

// TestTLSCloseDoesNotBlock checks that a client that does not read cannot block the goroutine that closes its connection, through either the
// close_notify alert or a write in progress.
func TestTLSCloseDoesNotBlock(t *testing.T) {
	ours, theirs := net.Pipe() // unbuffered, so each write blocks until it is read
	defer theirs.Close()
	under := &tlsSocket{Conn: ours}
	written := make(chan error, 1)
	go func() {
		_, err := under.Write([]byte("new keys"))
		written <- err
	}()
	under.end()
	if err := <-written; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write in progress: got %v, want a timeout", err)
	}
	if err := under.SetWriteDeadline(time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if _, err := under.Write([]byte("farewell")); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write to a client that does not read: got %v, want a timeout", err)
	}
}
