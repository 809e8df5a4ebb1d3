package httplimit

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
)

// peer is a connection from an address.
type peer struct {
	net.Conn
	address string
	closed  bool
}

func (p *peer) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(p.address), 1))
}

func (p *peer) Close() error { p.closed = true; return nil }

// backlog is a listener with at most one pending connection.
type backlog struct {
	net.Listener
	next net.Conn
}

func (b *backlog) Accept() (c net.Conn, err error) {
	if c, b.next = b.next, nil; c == nil {
		return nil, io.EOF
	}
	return c, nil
}

// listen returns a function that offers a connection to a listener. The accepted connection is nil if the listener rejects it.
func listen(limit int) func(address string) (*peer, net.Conn) {
	pending := &backlog{}
	l := Listener(pending, limit)
	return func(address string) (*peer, net.Conn) {
		p := &peer{address: address}
		pending.next = p
		accepted, _ := l.Accept()
		return p, accepted
	}
}

func TestOneAddressCannotHoldAllConnections(t *testing.T) {
	connect := listen(2)
	first, _ := connect("192.0.2.1")
	second, _ := connect("192.0.2.1")
	if excess, _ := connect("192.0.2.1"); !excess.closed || first.closed || second.closed {
		t.Fatal("an address without competitors must get exactly the limit")
	}
	probe, accepted := connect("192.0.2.2")
	if probe.closed || first.closed == second.closed {
		t.Fatal("another address must replace exactly one connection")
	}
	if again, _ := connect("192.0.2.1"); !again.closed || probe.closed {
		t.Error("the first address has taken the slot back")
	}
	_ = accepted.Close()
	if again, _ := connect("192.0.2.1"); again.closed {
		t.Error("a closed connection has kept its slot")
	}
}

func TestOneUserCannotHoldAllConnectionsOfAProxy(t *testing.T) {
	connect := listen(2)
	for range 2 {
		_, c := connect("192.0.2.1")
		Charge(ConnContext(t.Context(), c), OwnerOf("anna", ""))
	}
	if next, _ := connect("192.0.2.1"); next.closed {
		t.Error("the proxy's next connection was rejected")
	}
}

func TestIdleConnectionsAreEvictedFirst(t *testing.T) {
	connect := listen(3)
	var peers []*peer
	for _, state := range []http.ConnState{http.StateActive, http.StateIdle, http.StateActive} {
		p, c := connect("192.0.2.1")
		ConnState(c, state)
		peers = append(peers, p)
	}
	if connect("192.0.2.2"); peers[0].closed || !peers[1].closed || peers[2].closed {
		t.Error("the idle connection must be the only one that is closed")
	}
}

func TestMoveFreesTheOriginalSlot(t *testing.T) {
	connect, other := listen(1), NewTable(2)
	var open []net.Conn
	for _, want := range []bool{true, true, false} {
		_, c := connect("192.0.2.1")
		if c == nil {
			t.Fatal("the original slot is not free")
		}
		for range 2 { // two requests on one connection
			if got := Move(ConnContext(t.Context(), c), other); got != want {
				t.Fatalf("connection %d: got %v, want %v", len(open), got, want)
			}
		}
		open = append(open, c)
	}
	for _, c := range open {
		_, _ = c.Close(), c.Close()
		Move(ConnContext(t.Context(), c), other)
		Charge(ConnContext(t.Context(), c), OwnerOf("anna", ""))
	}
	if _, c := connect("192.0.2.1"); c == nil || other.ledger.Used() != 0 {
		t.Error("a closed connection has kept a slot")
	}
}

func TestWaitingTasksDoNotDelayOtherOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, finish := NewSemaphore(3, 2), make(chan struct{})
		start := func(user string, want int) {
			for range 10 {
				go func() { _ = s.Do(t.Context(), OwnerOf(user, ""), func() error { <-finish; return nil }) }()
			}
			if synctest.Wait(); s.Running() != want {
				t.Errorf("after the tasks of %s: %d are running, want %d", user, s.Running(), want)
			}
		}
		start("anna", 2)
		start("bert", 3)
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := s.Do(canceled, OwnerOf("cleo", ""), nil); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled task: %v", err)
		}
		close(finish)
		if synctest.Wait(); s.Running() != 0 || len(s.queues) != 0 {
			t.Errorf("%d slots and %d queues remain", s.Running(), len(s.queues))
		}
	})
}
