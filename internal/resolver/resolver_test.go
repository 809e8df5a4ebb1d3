package resolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/testkit/testdns"
	"kvorum/internal/testkit/testwait"
)

const host = "node.test"

// testbed is a resolver whose Watch has resolved host, and a listener on 127.0.0.1.
type testbed struct {
	*Resolver
	t        *testing.T
	server   *testdns.Server
	listener net.Listener
}

func start(t *testing.T, addresses ...string) *testbed {
	t.Parallel()
	server := testdns.Start(t, "127.0.0.1:0")
	server.Set(host, addresses...)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &testbed{New(server.Resolver(t)), t, server, l}
	var watching sync.WaitGroup
	watching.Go(func() { b.Watch(t.Context(), func() Hosts { return Hosts{host: 1} }) })
	t.Cleanup(func() { l.Close(); watching.Wait() })
	testwait.Until(t, "the name is resolved", func() bool { return b.Status(host).Address.IsValid() })
	return b
}

func (b *testbed) dial() (remembered bool, err error) {
	conn, remembered, err := b.Dial(b.t.Context(), net.Dialer{Timeout: 4 * time.Second}, fmt.Sprint(host, ":", b.listener.Addr().(*net.TCPAddr).Port))
	if err == nil {
		conn.Close()
	}
	return remembered, err
}

func TestDialFallsBackWithoutProvingACrash(t *testing.T) {
	for name, outage := range map[string]func(*testdns.Server){
		"fails": (*testdns.Server).Fail, "hangs": (*testdns.Server).Hang, "loses the record": func(s *testdns.Server) { s.Set(host) },
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t, "127.0.0.1")
			outage(b.server)
			if remembered, err := b.dial(); !remembered || err != nil {
				t.Fatalf("got remembered=%t and %v, want a connection to the remembered address", remembered, err)
			}
			b.listener.Close()
			if _, err := b.dial(); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("got %v, want an error that is not a refusal", err)
			}
		})
	}
}

func TestRefusalAtAResolvedAddressIsReported(t *testing.T) {
	b := start(t, "127.0.0.1")
	b.listener.Close()
	testwait.Until(t, "the dial is refused", func() bool {
		_, err := b.dial()
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}

func TestFallbackTriesEachAddress(t *testing.T) {
	b := start(t, "127.0.0.2", "127.0.0.1")
	b.server.Fail()
	_, _ = b.dial()
	if _, err := b.dial(); err != nil {
		t.Fatal(err)
	}
}

func TestWatchFollowsAnOutageAndANewAddress(t *testing.T) {
	b := start(t, "127.0.0.1")
	b.server.Fail()
	testwait.Until(t, "the outage is noticed", func() bool { return b.Status(host).Failures > 0 })
	b.server.Set(host, "127.0.0.2")
	b.server.Restore()
	testwait.Until(t, "the new address is known", func() bool {
		s := b.Status(host)
		return s.Err == nil && s.Address.String() == "127.0.0.2"
	})
}

// remembering returns a resolver that has a remembered address for host, and no background lookups.
func remembering(dns *net.Resolver, address string) *Resolver {
	r := New(dns)
	r.countWatcher(1)
	r.record(host, []netip.Addr{netip.MustParseAddr(address)})
	return r
}

func TestSlowLookupDoesNotHideARefusal(t *testing.T) {
	b := start(t, "127.0.0.1")
	b.listener.Close()
	slow := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		time.Sleep(fallbackDelay * 3 / 2)
		return b.dns.Dial(ctx, network, address)
	}}
	_, port, _ := net.SplitHostPort(b.listener.Addr().String())
	testwait.Until(t, "the dial is refused", func() bool {
		_, _, err := remembering(slow, "127.0.0.1").Dial(t.Context(), net.Dialer{}, host+":"+port)
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}

func TestDialOfARememberedAddressHasADeadline(t *testing.T) {
	r := remembering(testdns.Start(t, "127.0.0.1:0").Resolver(t), "127.0.0.1")
	d := net.Dialer{ControlContext: func(ctx context.Context, _, _ string, _ syscall.RawConn) error {
		if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > fallbackTimeout {
			t.Errorf("got the deadline %v, want one within %v", deadline, fallbackTimeout)
		}
		return syscall.EHOSTUNREACH // before any packet is sent
	}}
	if _, remembered, err := r.Dial(t.Context(), d, host+":9092"); !remembered || err == nil {
		t.Errorf("got remembered=%t and %v, want a failure at the remembered address", remembered, err)
	}
}
