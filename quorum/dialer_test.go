package quorum

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/testleak"
	"kvorum/listener"
	"kvorum/quorum/core"
)

// dialOnce makes one dial and returns its answers.
func dialOnce(t *testing.T, patience time.Duration, addresses ...string) []core.DialAnswer {
	t.Helper()
	defer testleak.None(t)
	answers := make(chan core.Dialed, 1)
	d := newDialer(func(_ context.Context, ev core.Dialed) { answers <- ev })
	d.timeout = patience
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); d.run(ctx) }()
	d.ask([]core.Dial{{Broker: 7, Epoch: 8, Number: 9, Addresses: addresses}})
	ev := <-answers
	cancel()
	<-ended
	d.ask([]core.Dial{{}}) // nobody makes it any more, and nobody waits
	if ev.Broker != 7 || ev.Epoch != 8 || ev.Number != 9 || len(ev.Answers) != len(addresses) {
		t.Fatalf("%+v", ev)
	}
	return ev.Answers
}

// TestWhatADialTells: a listener that accepts, one whose process does nothing at all, one that
// is closed, and an address where nobody answers.
func TestWhatADialTells(t *testing.T) {
	open, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close() // nobody accepts: the kernel does, as for a paused process
	const closed = "127.0.0.1:1"
	got := dialOnce(t, patience, open.Addr().String(), closed, "no.such.host.invalid:1")
	if got[0].Reached != open.Addr().String() || got[0].Refused {
		t.Errorf("an open listener: %+v", got[0])
	}
	if got[1].Reached != "" || !got[1].Refused {
		t.Errorf("a closed listener: %+v", got[1])
	}
	if got[2].Reached != "" || got[2].Refused {
		t.Errorf("a name that is none: %+v", got[2])
	}
	if got := dialOnce(t, time.Nanosecond, open.Addr().String()); got[0].Reached != "" || got[0].Refused {
		t.Errorf("no answer in time: %+v", got[0])
	}
}

// TestWhoSpeaks: a process that says anything lives, as one does that hangs up; one whose
// kernel alone takes connections does not.
func TestWhoSpeaks(t *testing.T) {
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
		handle func(net.Conn)
		speaks bool
	}{
		"who answers":     {func(c net.Conn) { _, _ = c.Write([]byte{0}) }, true},
		"who hangs up":    {func(net.Conn) {}, true},
		"a kernel, alone": {nil, false},
	} {
		d := newDialer(nil)
		if c.speaks {
			d.question = patience // a busy machine has others speak late
		}
		if got := d.knock(t.Context(), serve(c.handle), true); got.Reached == "" || got.Spoke != c.speaks {
			t.Errorf("%s: %+v", what, got)
		}
	}
}

// pausing is a connection in a process that stands still once, right after it has set a deadline.
type pausing struct {
	net.Conn
	pause time.Duration
}

func (p *pausing) after(err error) error {
	time.Sleep(p.pause)
	p.pause = 0
	return err
}

func (p *pausing) SetDeadline(t time.Time) error     { return p.after(p.Conn.SetDeadline(t)) }
func (p *pausing) SetReadDeadline(t time.Time) error { return p.after(p.Conn.SetReadDeadline(t)) }

// TestAControllerThatStoodStillAccusesNobody: its own pause is not the silence of a broker that answers at once.
func TestAControllerThatStoodStillAccusesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		go func() {
			_, _ = far.Read(make([]byte, 1<<10))
			_, _ = far.Write([]byte{0})
		}()
		if !speaks(&pausing{near, time.Minute}, time.Second) {
			t.Error("a broker that answers at once is said to hang")
		}
	})
}

// TestConnectionClosed: the loop hears of connections over which brokers spoke, once,
// and of no others.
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
		t.Errorf("heard %+v, want %+v", got, want)
	}
}
