package transport

import (
	"testing"

	"kvorum/internal/kafka"
)

// TestAddresses checks the order of address sources: the advertised address, then the log, then the configuration, advancing after each failed dial.
// The last address that worked is tried first.
func TestAddresses(t *testing.T) {
	a := NewAddresses(func(n kafka.NodeID) (string, bool) { return "127.0.0.1:1", n == 1 }, false)
	want := func(node kafka.NodeID, address string) {
		t.Helper()
		if got, ok := a.Of(node); got != address || ok != (address != "") {
			t.Errorf("node %d: got %q, %t, want %q", node, got, ok, address)
		}
	}
	want(1, "127.0.0.1:1")
	want(2, "")
	a.missed(1)
	want(1, "127.0.0.1:1")
	a.SetLogged(map[kafka.NodeID]string{1: "127.0.0.1:2", 2: "127.0.0.1:3", 3: "10.1.2.3:4"})
	want(2, "127.0.0.1:3")
	want(3, "") // not loopback, and TLS is disabled
	a.SetAdvertised(1, "127.0.0.1:5")
	want(1, "127.0.0.1:5")
	for _, next := range []string{"127.0.0.1:2", "127.0.0.1:1", "127.0.0.1:5"} {
		a.missed(1)
		want(1, next)
	}
	a.found(1, "127.0.0.1:1")
	a.SetAdvertised(1, "127.0.0.1:7")
	want(1, "127.0.0.1:1") // the last address that worked takes precedence
	a.missed(1)
	want(1, "127.0.0.1:7")
	for _, bad := range []string{"", ":5", "127.0.0.1:0", "127.0.0.1", "10.1.2.3:4"} {
		a.SetAdvertised(4, bad)
		want(4, "")
	}
	for n := range kafka.NodeID(1000) {
		a.SetAdvertised(1000+n, "127.0.0.1:6")
	}
	if len(a.advertised) > maxAdvertised {
		t.Errorf("%d advertised addresses are stored, which exceeds the limit", len(a.advertised))
	}
}
