package transport

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestVanishedPeerIsRedialed simulates a machine that disappears without closing its connections. The next process at its address must still receive
// Raft messages.
func TestVanishedPeerIsRedialed(t *testing.T) {
	other := newTransport(1, nil, "")
	r, received := routeTo(t, other)
	r.t.cfg.StallTimeout = time.Second
	r.checkDelivers(t, received, 1)
	other.mu.Lock()
	for accepted := range other.conns {
		vanish(t, accepted.(*net.TCPConn))
	}
	other.mu.Unlock()
	peerConn, deadline := r.peerConn, time.Now().Add(testTimeout)
	for r.sendVote(t, 2); r.peerConn == peerConn; r.sendVote(t, 2) {
		if time.Now().After(deadline) {
			t.Fatalf("the route still uses the dead connection after %v", testTimeout)
		}
		time.Sleep(10 * time.Millisecond) // limit the send rate
	}
	for r.peerConn == nil {
		r.sendVote(t, 2)
	}
	if got := <-received; got != 2 {
		t.Errorf("got message %d, want 2", got)
	}
}

// vanish drops all incoming packets on a socket before TCP sees them, so that none are acknowledged.
func vanish(t *testing.T, conn *net.TCPConn) {
	t.Helper()
	raw, err := conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	nothing := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K} // accept zero bytes of each packet
	err = raw.Control(func(fd uintptr) {
		if err := unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &nothing}); err != nil {
			t.Errorf("attach a filter: %v", err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
