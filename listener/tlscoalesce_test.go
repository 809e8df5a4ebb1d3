package listener

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"kvorum/internal/testcert"
)

// countingConn counts the writes to a connection.
type countingConn struct {
	net.Conn
	writes int
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

// tlsPipe returns both ends of an unbuffered TLS connection after the handshake, and the socket underneath the server's end.
func tlsPipe(t *testing.T) (server coalescingConn, client *tls.Conn, socket *countingConn) {
	t.Helper()
	authority := testcert.New(t, "authority")
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = theirs.Close() })
	socket = &countingConn{Conn: ours}
	server.under = &tlsSocket{Conn: socket}
	server.Conn = tls.Server(server.under, &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)}, SessionTicketsDisabled: true,
	})
	client = tls.Client(theirs, &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"})
	done := make(chan error)
	go func() { done <- client.Handshake() }()
	if err := errors.Join(server.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	return server, client, socket
}

func TestTLSRecordsOfOneWriteShareOneSocketWrite(t *testing.T) {
	server, client, socket := tlsPipe(t)
	for _, size := range []int{writeStep, 1, maxTLSRecord + 1} {
		sent, received, done := make([]byte, size), make([]byte, size), make(chan error)
		_, _ = rand.Read(sent)
		go func() {
			_, err := io.ReadFull(client, received)
			done <- err
		}()
		socket.writes = 0
		n, err := server.Write(sent)
		if err := errors.Join(err, <-done); err != nil || n != size || !bytes.Equal(sent, received) || socket.writes != 1 {
			t.Errorf("%d bytes: wrote %d in %d socket writes, received intact: %t, error: %v", size, n, socket.writes, bytes.Equal(sent, received), err)
		}
	}
}

func TestNothingFollowsAnInterruptedTLSWrite(t *testing.T) {
	server, client, socket := tlsPipe(t)
	written := make(chan error)
	go func() {
		_, err := server.Write(make([]byte, writeStep))
		written <- err
	}()
	if _, err := client.Read(make([]byte, 1)); err != nil { // The write is now in progress, and the client reads no further.
		t.Fatal(err)
	}
	server.under.end()
	if err := <-written; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
	socket.writes = 0
	if _ = server.Close(); socket.writes != 0 {
		t.Error("the close_notify alert was written after an incomplete record")
	}
}
