package quorum

import (
	"context"
	"net"
	"testing"
	"time"

	"kvorum/internal/testkit/testleak"
	"kvorum/listener"
	"kvorum/quorum/core"
)

// dialOnce executes one dial and returns its results.
func dialOnce(t *testing.T, timeout time.Duration, addresses ...string) []core.DialAnswer {
	t.Helper()
	defer testleak.None(t)
	responses := make(chan core.Dialed, 1)
	d := newDialer(func(_ context.Context, ev core.Dialed) { responses <- ev })
	d.timeout = timeout
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); d.run(ctx) }()
	d.submit([]core.Dial{{Broker: 7, Epoch: 8, Number: 9, Addresses: addresses}})
	ev := <-responses
	cancel()
	<-ended
	d.submit([]core.Dial{{}}) // must not block after the dialer has stopped
	if ev.Broker != 7 || ev.Epoch != 8 || ev.Number != 9 || len(ev.Answers) != len(addresses) {
		t.Fatalf("%+v", ev)
	}
	return ev.Answers
}

// TestDialResults dials an open listener whose process never accepts, a closed port, an unresolvable name, and an address that does not respond in
// time.
func TestDialResults(t *testing.T) {
	open, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close() // only the kernel accepts connections, as with a paused process
	const closed = "127.0.0.1:1"
	got := dialOnce(t, testTimeout, open.Addr().String(), closed, "no.such.host.invalid:1")
	if got[0].Reached != open.Addr().String() || got[0].Refused {
		t.Errorf("open listener: got %+v", got[0])
	}
	if got[1].Reached != "" || !got[1].Refused {
		t.Errorf("closed listener: got %+v", got[1])
	}
	if got[2].Reached != "" || got[2].Refused {
		t.Errorf("unresolvable name: got %+v", got[2])
	}
	if got := dialOnce(t, time.Nanosecond, open.Addr().String()); got[0].Reached != "" || got[0].Refused {
		t.Errorf("timeout: got %+v", got[0])
	}
}

// TestDialDetectsResponsiveProcess checks that a process counts as responsive if it sends any data or closes the connection, but not if only its
// kernel accepts connections.
func TestDialDetectsResponsiveProcess(t *testing.T) {
	serve := func(handle func(net.Conn)) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		t.Cleanup(func() { l.Close(); <-ended })
		go func() {
			defer close(ended)
			if handle == nil {
				return
			}
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				handle(c)
				c.Close()
			}
		}()
		return l.Addr().String()
	}
	for what, c := range map[string]struct {
		handle   func(net.Conn)
		responds bool
	}{
		"peer responds":              {func(c net.Conn) { _, _ = c.Write([]byte{0}) }, true},
		"peer closes the connection": {func(net.Conn) {}, true},
		"only the kernel accepts":    {nil, false},
	} {
		timeout := core.LivenessTimeoutMs * time.Millisecond
		if c.responds {
			timeout = testTimeout // the peer may respond late on a busy machine
		}
		if got := newDialer(nil).dialAddress(t.Context(), serve(c.handle), timeout); got.Reached == "" || got.Responded != c.responds {
			t.Errorf("%s: %+v", what, got)
		}
	}
}

// TestConnectionClosed checks that the loop is notified exactly once for each closed broker connection, and never for other connections.
func TestConnectionClosed(t *testing.T) {
	c := &Controller{events: make(chan queued, 4), done: make(chan struct{})}
	c.watched.Store(listener.ConnID(5), struct{}{})
	c.ConnectionClosed(listener.Peer{Conn: 4}, listener.PeerClosed)
	for range 2 {
		c.ConnectionClosed(listener.Peer{Conn: 5}, listener.PeerReset)
	}
	c.watched.Store(listener.ConnID(6), struct{}{})
	c.ConnectionClosed(listener.Peer{Conn: 6}, listener.Idle)
	close(c.events)
	var got []core.ConnectionEnded
	for q := range c.events {
		got = append(got, q.event.(core.ConnectionEnded))
	}
	if want := []core.ConnectionEnded{{Connection: 5, ByPeer: true}, {Connection: 6}}; len(got) != 2 || got[0] != want[0] ||
		got[1] != want[1] {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
