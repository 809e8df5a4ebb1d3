package node_test

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// TestControllerListenerConnectionLimit checks that a per-listener connection limit also applies to controller listeners. It runs alone, because a slow
// response looks like a connection that is not served.
func TestControllerListenerConnectionLimit(t *testing.T) {
	const limit = 5 // the node's broker uses some of them
	at, _ := runNode(t, combined(t, "listener.name.controller.max.connections=5"))
	served, closeAll := connections(t, at.Controller)
	beyond := false
	for range limit + 1 {
		beyond = !served(200*time.Millisecond) || beyond
	}
	if !beyond {
		t.Errorf("more than %d connections are served", limit)
	}
	closeAll()
	if !served(testTimeout) {
		t.Error("a new connection was not served after the others closed")
	}
}

// connections returns a function that opens a connection and reports whether it is served, and a function that closes all opened connections.
func connections(t *testing.T, to net.Addr) (served func(within time.Duration) bool, closeAll func()) {
	var open []net.Conn
	closeAll = func() {
		for _, c := range open {
			_ = c.Close()
		}
	}
	t.Cleanup(closeAll)
	return func(within time.Duration) bool {
		c, err := net.Dial("tcp", to.String())
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, c)
		_, _ = c.Write(protocol.AppendRequest(nil, 1, nil, kmsg.NewPtrApiVersionsRequest())) // if the write fails, so does the read
		_ = c.SetReadDeadline(time.Now().Add(within))
		_, err = c.Read(make([]byte, 1))
		return err == nil
	}, closeAll
}

// TestConnectionRateQuota checks that both brokers and controllers reject an IP address that exceeds its connection rate quota.
func TestConnectionRateQuota(t *testing.T) {
	t.Parallel()
	at, _ := runNode(t, combined(t))
	operator := client(t, at.Client.String())
	setQuotaOf(t.Context(), t, operator, "connection_creation_rate", 1, "ip", "127.0.0.1")
	for _, to := range []net.Addr{at.Client, at.Controller} {
		served, _ := connections(t, to)
		for deadline := time.Now().Add(testTimeout); served(testTimeout); {
			if time.Now().After(deadline) {
				t.Fatalf("%v was never throttled by %v", "127.0.0.1", to)
			}
		}
	}
}
