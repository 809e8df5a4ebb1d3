//go:build processes

package kit

import (
	"testing"
	"time"

	"kvorum/integration/kit/network"
)

func TestRelayDelaysAndDropsPackets(t *testing.T) {
	const delay = 100 * time.Millisecond
	n := network.New(t, 2)
	r := n.StartRelay()
	r.Impair(network.Impairment{Delay: delay}, network.Link{From: network.Outside, To: 0}, network.Link{From: 0, To: network.Outside})
	if started := time.Now(); !reaches(t, n, 0) || time.Since(started) < 2*delay {
		t.Errorf("want a round trip of at least %v, but the attempt ended after %v", 2*delay, time.Since(started))
	}
	r.Impair(network.Impairment{Loss: 1}, network.Link{From: 0, To: network.Outside})
	if probe(t, n, 0) || !reaches(t, n, 1) {
		t.Error("with total loss from host 0, want host 0 unreachable and host 1 reachable")
	}
	if n.Heal(); !reaches(t, n, 0) {
		t.Error("host 0 is unreachable after Heal")
	}
}
