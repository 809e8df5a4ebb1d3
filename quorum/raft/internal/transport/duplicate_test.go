package transport

import (
	"testing"
	"time"
)

// TestPeerProcesses checks that a live process blocks other processes of the same replica until it disconnects or goes silent.
func TestPeerProcesses(t *testing.T) {
	var p peerProcesses
	now := time.Unix(1000, 0)
	want := func(bootID string, at time.Time, conflicts bool) {
		t.Helper()
		if got := p.conflicts(1, bootID, at); got != conflicts {
			t.Errorf("process %q: got conflicts = %t", bootID, got)
		}
	}
	want("a", now, false)
	a := p.enter(1, "a")
	a.lastContact.set(now)
	want("a", now, false)
	want("b", now, true)
	want("b", now.Add(processTTL), false) // the first process has gone silent
	b := p.enter(1, "b")
	b.lastContact.set(now)
	p.leave(1, a)
	want("a", now, true)
	p.leave(1, b)
	want("a", now, false)
	if len(p.all) != 0 {
		t.Errorf("%d processes are still tracked", len(p.all))
	}
	for _, text := range []string{"", "host:1#x", "#x"} {
		if address, bootID := decodeHelloText(text); text != "" && encodeHelloText(address, bootID) != text {
			t.Errorf("%q was decoded as %q and %q", text, address, bootID)
		}
	}
}
