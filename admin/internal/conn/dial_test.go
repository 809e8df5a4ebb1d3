package conn

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/security/login"
)

// TestSilentHandshake checks that a broker that stalls the TLS handshake times out as quickly as an unresponsive plaintext broker, and is not dialed
// again immediately.
func TestSilentHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		security, err := login.FromProperties(map[string]string{"security.protocol": "SSL"})
		if err != nil {
			t.Fatal(err)
		}
		ours, theirs := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, theirs) }()
		d, start := newDialer(security), time.Now()
		const address = "broker:9092"
		_, err = d.secure(context.Background(), address, &deadlineConn{Conn: ours, owner: d, address: address, until: start.Add(ResponseTimeout)})
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != ResponseTimeout {
			t.Errorf("the handshake ended after %s with %v", time.Since(start), err)
		}
		if !time.Now().Before(d.silent[address]) {
			t.Error("the broker was not marked as unresponsive")
		}
	})
}
