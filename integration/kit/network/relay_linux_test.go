package network

import (
	"testing"
	"time"
)

func TestRelayDelaysAndDropsPackets(t *testing.T) {
	const delay = 100 * time.Millisecond
	n := New(t, 2)
	r := n.StartRelay()
	r.Impair(Impairment{Delay: delay}, Link{Outside, 0}, Link{0, Outside})
	if started := time.Now(); !reaches(t, n, 0) || time.Since(started) < 2*delay {
		t.Errorf("want a round trip of at least %v, but the attempt ended after %v", 2*delay, time.Since(started))
	}
	r.Impair(Impairment{Loss: 1}, Link{0, Outside})
	if probe(t, n, 0) || !reaches(t, n, 1) {
		t.Error("with total loss from host 0, want host 0 unreachable and host 1 reachable")
	}
	if n.Heal(); !reaches(t, n, 0) {
		t.Error("host 0 is unreachable after Heal")
	}
}
