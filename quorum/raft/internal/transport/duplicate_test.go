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

// A check during a pause of a replica must not hide the messages that the replica later sends on the same connection.
func TestInContactFindsAReplicaThatHasResumed(t *testing.T) {
	leader := newTransport(1, nil, "")
	old, received := routeTo(t, leader)
	old.checkDelivers(t, received, 1)
	successor := newTransport(2, nil, leader.listener.Addr().String())
	successor.cfg.Self.Instance++
	inContact := func() bool {
		running, err := successor.InContact(t.Context(), leader.cfg.Self, old.t.cfg.Self)
		if err != nil {
			t.Fatal(err)
		}
		return running
	}
	leader.processes.mu.Lock()
	leader.processes.all[old.t.id].lastContact.set(time.Now().Add(-processTTL))
	leader.processes.mu.Unlock()
	if inContact() {
		t.Fatal("a silent replica is in contact")
	}
	for open := 2; open > 1; time.Sleep(time.Millisecond) { // The leader must be done with the connection of the check.
		leader.mu.Lock()
		open = len(leader.conns)
		leader.mu.Unlock()
	}
	for term := uint64(2); !inContact(); term++ { // On a busy machine, a message can be older than processTTL when the check arrives.
		if term > 20 {
			t.Fatal("a replica that sends messages is not in contact")
		}
		old.sendVote(t, term)
		<-received
	}
}
