package conn

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conntest"
	"kvorum/listener"
	"kvorum/protocol"
)

// scriptedBroker serves Metadata, denies FindCoordinator, and lists one group that is named after its address.
type scriptedBroker struct {
	address string

	mu        sync.Mutex
	clusterID string
	live      []string
	listDelay time.Duration
}

func startScripted(t *testing.T) *scriptedBroker {
	b := &scriptedBroker{}
	b.mu.Lock()
	defer b.mu.Unlock()
	h := protocol.NewHandlers[listener.Handler](protocol.Broker)
	h.Bind(protocol.Key(kmsg.Metadata), func(context.Context, *listener.Request) (listener.Response, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		resp := kmsg.NewPtrMetadataResponse()
		resp.ClusterID = new(b.clusterID)
		for _, address := range b.live {
			at := netip.MustParseAddrPort(address)
			resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(at.Port()), Host: at.Addr().String(), Port: int32(at.Port())})
		}
		return listener.Reply(resp), nil
	})
	h.Bind(protocol.Key(kmsg.ListGroups), func(context.Context, *listener.Request) (listener.Response, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		time.Sleep(b.listDelay)
		return listener.Reply(&kmsg.ListGroupsResponse{Groups: []kmsg.ListGroupsResponseGroup{{Group: b.address}}}), nil
	})
	h.Bind(protocol.Key(kmsg.FindCoordinator), func(context.Context, *listener.Request) (listener.Response, error) {
		denied := kmsg.FindCoordinatorResponseCoordinator{Key: "orders", ErrorCode: kerr.GroupAuthorizationFailed.Code}
		return listener.Reply(&kmsg.FindCoordinatorResponse{Coordinators: []kmsg.FindCoordinatorResponseCoordinator{denied}}), nil
	})
	b.address = conntest.Serve(t, h)
	return b
}

func (b *scriptedBroker) report(clusterID string, live ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clusterID, b.live = clusterID, live
}

// serveInTurn passes successive connections to successive handlers, like a round-robin load balancer.
func serveInTurn(t *testing.T, address string, handlers ...func(net.Conn)) string {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() { l.Close(); running.Wait() })
	running.Go(func() {
		for i := 0; ; i++ {
			c, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { c.Close() })
			running.Go(func() { handlers[i%len(handlers)](c) })
		}
	})
	return l.Addr().String()
}

var deadBrokers = map[string]func(net.Conn){"hung": func(net.Conn) {}, "closing": func(c net.Conn) { c.Close() }}

func (b *scriptedBroker) proxy(client net.Conn) {
	server, err := net.Dial("tcp", b.address)
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(client, server) })
	_, _ = io.Copy(server, client)
	server.Close()
	copying.Wait()
}

func mustConnect(t *testing.T, address string, a Access) *Cluster {
	t.Helper()
	a.Brokers, a.Timeout = []string{address}, 30*time.Second
	c, err := Connect(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestConnectRetriesAndLeavesALoadBalancer(t *testing.T) {
	for name, dead := range deadBrokers {
		b := startScripted(t)
		b.report("a", b.address, serveInTurn(t, "127.0.0.1:0", dead)) // A cluster of one broker is not always verified.
		if c := mustConnect(t, serveInTurn(t, "127.0.0.1:0", dead, dead, b.proxy), Access{VerifyBootstrap: true}); c.Access.Brokers[0] != b.address {
			t.Errorf("%s: the seed broker is %s, want %s", name, c.Access.Brokers[0], b.address)
		}
		if c := mustConnect(t, serveInTurn(t, "127.0.0.1:0", dead, b.proxy), Access{}); c.Access.Brokers[0] == b.address {
			t.Errorf("%s: left the load balancer without VerifyBootstrap", name)
		}
	}
}

func TestRetriesRotateThroughTheAddressesOfAName(t *testing.T) {
	defer func() { lookupHost = net.DefaultResolver.LookupHost }()
	lookupHost = func(context.Context, string) ([]string, error) { return []string{"::1", "127.0.0.1"}, nil }
	for number, want := range []string{"brokers:1", "[::1]:1", "127.0.0.1:1"} {
		attempt := bootstrapAttempt{address: "brokers:1", number: number, received: new(atomic.Bool)}
		if got, other := attempt.target(t.Context(), "brokers:1"), attempt.target(t.Context(), "other:1"); got != want || other != "other:1" {
			t.Errorf("attempt %d dials %s and %s, want %s and other:1", number, got, other, want)
		}
	}
}

func TestVerifyBootstrap(t *testing.T) {
	first, second, third := startScripted(t), startScripted(t), startScripted(t)
	all := []string{first.address, second.address, third.address}
	first.report("a", all...)
	for _, tc := range []struct {
		name, clusterID string
		live            []string
		stays           bool
	}{
		{"the peers list the broker", "a", all, true},
		{"the broker has been fenced", "a", all[1:], false},
		{"the peers belong to another cluster", "b", all[1:], true},
	} {
		second.report(tc.clusterID, tc.live...)
		third.report(tc.clusterID, tc.live...)
		if c := mustConnect(t, first.address, Access{VerifyBootstrap: true}); (c.Access.Brokers[0] == first.address) != tc.stays {
			t.Errorf("%s: bootstrapped from %s, and the seed broker is %s", tc.name, first.address, c.Access.Brokers[0])
		} else if (len(c.Access.peers) > 0) != (tc.clusterID == "a") {
			t.Errorf("%s: requests are hedged through %v", tc.name, c.Access.peers)
		}
	}
}

func TestLivenessSkipsADeadBrokerAndAwaitsASlowOne(t *testing.T) {
	for name, reason := range map[string]error{"hung": errSilent, "closing": errClosing} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			slow, dead := startScripted(t), serveInTurn(t, "127.0.0.1:0", deadBrokers[name])
			slow.listDelay = 2 * minSilence
			slow.report("a", slow.address, dead)
			l := NewLiveness()
			groups, err := mustConnect(t, slow.address, Access{Liveness: l}).Admin.ListGroups(t.Context())
			if len(groups) != 1 || !errors.Is(err, reason) {
				t.Errorf("got %v, %v; want one group and %q", groups, err, reason)
			}
			if got := l.Unreachable(); len(got) != 1 || !strings.Contains(got[0].Error(), dead) {
				t.Errorf("Unreachable() = %v, want only %s", got, dead)
			}
		})
	}
}

func TestSilenceLimit(t *testing.T) {
	for _, tc := range []struct {
		name, responded string
		latency, want   time.Duration // want is 0 if the node is never skipped
	}{
		{"a nearby node has responded", "other", time.Millisecond, 1300 * time.Millisecond},
		{"a distant node has responded", "other", 600 * time.Millisecond, 3050 * time.Millisecond},
		{"the node has responded before", "node", time.Millisecond, 0},
		{"no node has responded", "", 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLiveness()
			if tc.responded != "" {
				l.responded(tc.responded, tc.latency)
			}
			var got time.Duration
			stop := l.watch("node", func() { got = time.Since(l.start) })
			time.Sleep(time.Minute)
			if stop(); got != tc.want {
				t.Errorf("%s: skipped after %v, want %v", tc.name, got, tc.want)
			}
		})
	}
}

func TestHedgeKeepsASlowAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := Hedge[string]{Attempts: 3, Retriable: nodeFailed, Send: func(ctx context.Context, attempt int) (string, error) {
			if attempt > 0 {
				return "", errors.ErrUnsupported
			}
			time.Sleep(time.Minute)
			return "slow", ctx.Err()
		}}.Run(t.Context())
		if got != "slow" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestCoordinatorLookupAvoidsADeadBroker(t *testing.T) {
	b := startScripted(t)
	b.report("a", b.address, serveInTurn(t, "127.0.0.1:0", deadBrokers["closing"]))
	c := mustConnect(t, b.address, Access{Liveness: NewLiveness()})
	if _, err := c.Admin.ListGroups(t.Context()); !errors.Is(err, errClosing) {
		t.Fatalf("the dead broker was not detected: %v", err)
	}
	for range 6 { // The client uses the brokers in turn.
		shards := c.RequestCoordinators(t.Context(), &kmsg.DescribeGroupsRequest{Groups: []string{"orders"}})
		if !errors.Is(shards[0].Err, kerr.GroupAuthorizationFailed) {
			t.Errorf("got %v, want the response of the live broker", shards[0].Err)
		}
	}
}
