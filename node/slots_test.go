package node

import (
	"net"
	"testing"
)

// TestConsoleConnectionsDoNotBlockProbes checks that a console connection frees its original slot for the next probe, and releases exactly one slot
// when it closes.
func TestConsoleConnectionsDoNotBlockProbes(t *testing.T) {
	slots, consoleSlots := make(chan struct{}, 1), make(chan struct{}, 2)
	accepted := func() *limitedConn {
		here, there := net.Pipe()
		t.Cleanup(func() { _ = there.Close() })
		select {
		case slots <- struct{}{}:
		default:
			t.Fatal("no slot is free for a probe")
		}
		return &limitedConn{Conn: here, slots: slots, consoleSlots: consoleSlots}
	}
	var open []*limitedConn
	for range cap(consoleSlots) {
		c := accepted()
		for range 2 { // two requests on one connection
			if !acquireConsoleSlot(withSlot(t.Context(), c)) {
				t.Fatal("a console connection was rejected")
			}
		}
		open = append(open, c)
	}
	late := accepted()
	if late.moveToConsole() {
		t.Error("a console connection was accepted beyond the limit")
	}
	for _, c := range append(open, late) {
		_, _ = c.Close(), c.Close()
	}
	if len(slots) != 0 || len(consoleSlots) != 0 || !open[0].moveToConsole() {
		t.Errorf("leaked %d probe slots and %d console slots", len(slots), len(consoleSlots))
	}
}
