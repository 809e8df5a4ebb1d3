package listener

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"
)

// socketPair returns the listener's side of a TCP connection and its peer.
func socketPair(t *testing.T) (sock, far net.Conn) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if far, err = new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })
	near, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	sock = newSocket(near.(*net.TCPConn))
	t.Cleanup(func() { _ = sock.Close() })
	return sock, far
}

// TestSocketCompletesPartialWrites checks that bytes that the kernel does not accept immediately are written exactly once after the peer reads, and
// that an expired deadline from an earlier response does not fail the write.
func TestSocketCompletesPartialWrites(t *testing.T) {
	sock, far := socketPair(t)
	_ = sock.SetWriteDeadline(time.Unix(1, 0))
	sent := make([]byte, 16<<20) // more than the socket buffers of both ends
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	written := make(chan error, 1)
	go func() {
		to := deadlineWriter{sock, time.Minute}
		for piece := range slices.Chunk(sent[:12<<20], writeChunk-1) {
			if n, err := to.Write(piece); err != nil || n != len(piece) {
				written <- fmt.Errorf("wrote %d of %d bytes: %w", n, len(piece), err)
				return
			}
		}
		_, err := to.Write(sent[12<<20:])
		written <- err
	}()
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(far, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("the peer read different bytes: %v", err)
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
	if err := far.Close(); err != nil {
		t.Fatal(err)
	}
	if n, err := sock.Read(got); n != 0 || ioReason(err, Idle) != PeerClosed {
		t.Errorf("read after the peer closed: got %d bytes, %v", n, err)
	}
}
