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
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/testkit/testcert"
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
func tlsPipe(t *testing.T) (server *conn, client *tls.Conn, socket *countingConn) {
	t.Helper()
	authority := testcert.New(t, "authority")
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = theirs.Close() })
	socket = &countingConn{Conn: ours}
	under := &tlsSocket{Conn: socket}
	secured := tls.Server(under, &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, pkix.Name{CommonName: "broker"}, time.Hour)}, SessionTicketsDisabled: true,
	})
	client = tls.Client(theirs, &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"})
	done := make(chan error)
	go func() { done <- client.Handshake() }()
	if err := errors.Join(secured.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	return &conn{l: &Listener{cfg: Config{WriteTimeout: time.Minute}}, sock: secured, under: under}, client, socket
}

// sendPieces sends a response in writes of the given size, as a Fetch response with one write per partition is sent.
func sendPieces(c *conn, response []byte, size int) error {
	return c.transmit(len(response), func(sock io.Writer) error {
		for piece := range slices.Chunk(response, size) {
			if _, err := sock.Write(piece); err != nil {
				return err
			}
		}
		return nil
	})
}

func TestTLSRecordsOfAResponseShareSocketWrites(t *testing.T) {
	server, client, socket := tlsPipe(t)
	for _, c := range []struct{ size, piece, writes int }{
		{writeStep / 2, writeStep, 1}, {1, 1, 1}, {maxTLSRecord + 1, writeStep, 1}, {10 * 20_000, 20_000, 1},
		{7 * writeStep / 2, 20_000, 4}, {7 * writeStep / 2, 4 * writeStep, 4},
	} {
		sent, received, done := make([]byte, c.size), make([]byte, c.size), make(chan error)
		_, _ = rand.Read(sent)
		go func() {
			_, err := io.ReadFull(client, received)
			done <- err
		}()
		socket.writes = 0
		err := sendPieces(server, sent, c.piece)
		if err := errors.Join(err, <-done); err != nil || !bytes.Equal(sent, received) || socket.writes != c.writes {
			t.Errorf("%+v: %d socket writes, received intact: %t, error: %v", c, socket.writes, bytes.Equal(sent, received), err)
		}
	}
}

func TestSlowNetworkReceivesTLSResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client, _ := tlsPipe(t)
		const steps = 20
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() {
			for range steps {
				time.Sleep(server.l.cfg.WriteTimeout - time.Second)
				_, _ = io.ReadFull(client, make([]byte, writeStep))
			}
		})
		if err := sendPieces(server, make([]byte, steps*writeStep), steps*writeStep); err != nil {
			t.Errorf("with a slow reader: %v", err)
		}
		if err := sendPieces(server, make([]byte, writeStep), writeStep); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("without a reader: got %v, want a timeout", err)
		}
	})
}

func TestNothingFollowsAnInterruptedTLSWrite(t *testing.T) {
	for _, size := range []int{writeStep / 2, 4 * writeStep} {
		server, client, socket := tlsPipe(t)
		written := make(chan error)
		go func() { written <- sendPieces(server, make([]byte, size), size) }()
		if _, err := client.Read(make([]byte, 1)); err != nil { // The write is now in progress, and the client reads no further.
			t.Fatal(err)
		}
		server.under.end()
		if err := <-written; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%d bytes: got %v, want a timeout", size, err)
		}
		socket.writes = 0
		if _ = server.sock.Close(); socket.writes != 0 {
			t.Errorf("%d bytes: the close_notify alert was written after an incomplete record", size)
		}
	}
}
