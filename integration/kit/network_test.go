//go:build processes

package kit

import (
	"errors"
	"net"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/network"
)

// probe connects from the test to a closed port on a host. The connection is refused if packets flow in both directions, and times out otherwise.
func probe(t *testing.T, n *network.Network, host int) (rejected bool) {
	t.Helper()
	conn, err := net.DialTimeout("tcp", n.Address(host)+":9", 500*time.Millisecond)
	timeout := net.Error(nil)
	switch {
	case err == nil:
		conn.Close()
	case errors.Is(err, syscall.ECONNREFUSED):
		return true
	case errors.As(err, &timeout) && timeout.Timeout():
		return false
	}
	t.Fatalf("connect to host %d: %v", host, err)
	return false
}

// reaches retries probe until the connection is refused, because a single probe may time out on a busy machine.
func reaches(t *testing.T, n *network.Network, host int) bool {
	t.Helper()
	for range 20 {
		if probe(t, n, host) {
			return true
		}
	}
	return false
}

// TestCut checks that a cut in either direction blocks connections between two hosts and does not affect other hosts.
func TestCut(t *testing.T) {
	n := network.New(t, 2)
	for _, cut := range [][2]int{{network.Outside, 0}, {0, network.Outside}} {
		if !reaches(t, n, 0) || !reaches(t, n, 1) {
			t.Fatal("hosts are unreachable before the cut")
		}
		n.Cut(cut[0], cut[1])
		if probe(t, n, 0) || !reaches(t, n, 1) {
			t.Errorf("cut from %d to %d: want host 0 unreachable and host 1 reachable", cut[0], cut[1])
		}
		n.Heal()
	}
	wrapped := n.Wrap(1)
	out, err := exec.Command(wrapped[0], append(wrapped[1:], "ip", "-o", "-4", "addr", "show", "dev", "eth")...).CombinedOutput()
	if err != nil || len(out) == 0 {
		t.Errorf("run a command on host 1: %v: %s", err, out)
	}
}
