package listener

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
)

// brief is a window of just over a second. lasting is a window that covers a whole test, however slow the machine is.
var (
	brief   = quota.Window{Samples: 11, Length: 100 * time.Millisecond}
	lasting = quota.Window{Samples: 10_001, Length: 100 * time.Millisecond}
)

// quotas builds Quotas from one line per quota, such as "user=ANONYMOUS producer_byte_rate 10".
func quotas(t testing.TB, w quota.Window, lines ...string) *Quotas {
	t.Helper()
	d := image.NewDelta(image.Empty())
	for _, line := range lines {
		r := &record.ClientQuotaRecord{}
		var entity string
		if _, err := fmt.Sscan(line, &entity, &r.Key, &r.Value); err != nil {
			t.Fatal(err)
		}
		kind, name, _ := strings.Cut(entity, "=")
		r.Entity = []record.QuotaEntity{{EntityType: kind, EntityName: &name}}
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	q := NewQuotas(w)
	q.Publish(quota.FromImage(d.Apply(image.Position{})))
	return q
}

// until waits for ok to return true.
func until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting until " + what)
		}
	}
}

// TestProduceQuotaMutes checks that a producer over its quota receives a throttle time and is muted for that long, and that its pending requests hold
// no budget.
func TestProduceQuotaMutes(t *testing.T) {
	var calls atomic.Int32
	var budget *Budget
	l := start(t, func(c *Config) {
		onBroker(func(h *protocol.Handlers[Handler]) {
			h.BindVersions(protocol.KeyProduce, 3, 13, func(context.Context, *Request) (Response, error) {
				calls.Add(1)
				return Reply(kmsg.NewPtrProduceResponse()), nil
			})
		})(c)
		c.Quotas, budget = quotas(t, brief, "user=ANONYMOUS producer_byte_rate 1000"), c.Budget
	}, nil)
	c := dial(t, l)
	respond := func() int32 {
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = 9
		c.receive(resp)
		return resp.ThrottleMillis
	}
	c.send(produce(1, 100))
	if ms := respond(); ms != 0 {
		t.Errorf("within the quota: got a throttle time of %d ms, want 0", ms)
	}
	c.send(produce(2, 1_000_000))
	c.send(produce(3, 1_000_000))
	if ms := respond(); ms < 900_000 {
		t.Errorf("at 1000 times the quota: got a throttle time of only %d ms", ms)
	}
	until(t, "the muted connection holds no budget", func() bool {
		frames, decoded := budget.InUse()
		return frames == 0 && decoded == 0
	})
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := l.Close(ctx); err != nil {
		t.Error(err)
	}
	if n := calls.Load(); n != 2 {
		t.Errorf("%d requests were handled, want 2", n)
	}
}

// TestMuteEnds checks that a throttled client is served again after the throttle time.
func TestMuteEnds(t *testing.T) {
	t.Parallel()
	l := start(t, func(c *Config) {
		onBroker(func(h *protocol.Handlers[Handler]) {
			h.BindVersions(protocol.KeyProduce, 3, 13, func(context.Context, *Request) (Response, error) {
				return Reply(kmsg.NewPtrProduceResponse()), nil
			})
		})(c)
		c.Quotas = quotas(t, brief, "user=ANONYMOUS producer_byte_rate 100000")
	}, nil)
	c := dial(t, l)
	const requests = 12
	c.send(produce(1, 110_000))
	for range requests - 1 {
		c.send(produce(1, 1000))
	}
	for i := range requests {
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = 9
		if c.receive(resp); i == 0 && resp.ThrottleMillis == 0 {
			t.Error("a 110 kB request was not throttled by a quota of 100 kB/s")
		}
	}
}

// TestFetchQuota checks that a consumer over its quota gets no records, and that the throttle time is set in a pre-encoded body.
func TestFetchQuota(t *testing.T) {
	limited := func(c *Config) { c.Quotas = quotas(t, lasting, "client-id=raw consumer_byte_rate 1") }
	l := start(t, limited, func(h *protocol.Handlers[Handler]) {
		h.Bind(1, func(_ context.Context, r *Request) (Response, error) {
			if maximum := r.MaxFetchBytes(); maximum != 1000 { // the quota for the whole window
				t.Errorf("got a fetch limit of %d bytes, want 1000", maximum)
			}
			resp := r.Response().(*kmsg.FetchResponse)
			if r.ThrottleFetch(900) == 0 {
				resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{kmsg.NewFetchResponseTopicPartition()}}}
			}
			var body protocol.Body
			protocol.AppendFetch(&body, resp, nil)
			return RawReply(&body, nil), nil
		})
	})
	c := dial(t, l)
	for i := range 2 {
		c.send(fetchRequest(17))
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = 17
		c.receive(resp)
		if throttled := resp.ThrottleMillis > 0; throttled != (i == 1) || throttled == (len(resp.Topics) == 1) {
			t.Errorf("response %d: %+v", i, resp)
		}
	}
	if (&Request{Request: &protocol.Request{}}).MaxFetchBytes() != math.MaxInt32 {
		t.Error("fetch size is limited without quotas")
	}
}

// TestRequestQuota checks that the request quota counts handler time, including for Produce and Fetch, but not time spent waiting and not inter-node
// requests.
func TestRequestQuota(t *testing.T) {
	works := func(*Request) {}
	waits := func(r *Request) { r.Waited(time.Hour) }
	fetch, record := fetchRequest(17), produce(1, 10)
	silent := produce(1, 10)
	silent.Acks = 0
	for _, tc := range []struct {
		name string
		send kmsg.Request
		does func(*Request)
		want bool
	}{
		{"handler time", heartbeat(1), works, true},
		{"an inter-node request", heartbeat(1), (*Request).Exempt, false},
		{"a Fetch that reads", fetch, func(r *Request) { r.ThrottleFetch(0) }, true},
		{"a Fetch that waits", fetch, waits, false},
		{"a Produce that writes", record, works, true},
		{"a Produce that waits", record, waits, false},
		{"a Produce with acks=0", silent, works, false},
	} {
		handle := func(_ context.Context, r *Request) (Response, error) {
			time.Sleep(2 * time.Millisecond)
			tc.does(r)
			return Reply(r.Response()), nil
		}
		served := make(chan Served, 1)
		l := start(t, func(c *Config) {
			c.Handlers = protocol.NewHandlers[Handler](protocol.Broker)
			if tc.send.Key() == 63 {
				c.Handlers = protocol.NewHandlers[Handler](protocol.Controller)
			}
			c.Handlers.Bind(protocol.Key(tc.send.Key()), handle)
			c.Quotas = quotas(t, brief, "user=ANONYMOUS request_percentage 0.0001")
			c.Events.Served = func(s Served) { served <- s }
		}, nil)
		c := dial(t, l)
		c.send(tc.send)
		resp := tc.send.ResponseKind()
		c.receive(resp)
		reported, _ := resp.(kmsg.ThrottleResponse).Throttle()
		if s := <-served; (s.Throttled > 0) != tc.want || (reported > 0) != tc.want || s.Throttled > 100*time.Millisecond {
			t.Errorf("%s: throttled for %v, response reports %d ms", tc.name, s.Throttled, reported)
		}
	}
}

// oneConnection is a quota of 0.0015 connections per second, which allows one connection within the lasting window.
const oneConnection = "ip=127.0.0.1 connection_creation_rate 0.0015"

// TestConnectionQuota checks that a connection from an address over its rate quota is delayed and then closed.
func TestConnectionQuota(t *testing.T) {
	rejected := make(chan Reason, 10)
	l := start(t, func(c *Config) {
		c.Quotas = quotas(t, lasting, oneConnection)
		c.Events.Refused = func(_ netip.AddrPort, why Reason) { rejected <- why }
	}, bindEcho)
	c := dial(t, l)
	c.send(heartbeat(1))
	c.receive(newHeartbeatResponse())
	dial(t, l).ended()
	if why := <-rejected; why != TooFast {
		t.Error(why)
	}
}

// TestHeldConnectionsTakeNoSlot checks that connections delayed by the rate quota occupy no slot, so other clients can connect.
func TestHeldConnectionsTakeNoSlot(t *testing.T) {
	slots := NewSlots()
	slots.SetMax(2)
	minutes := quota.Window{Samples: 101, Length: time.Minute} // connections are held for one sample
	l := start(t, func(c *Config) {
		c.Slots, c.Quotas = slots, quotas(t, minutes, "ip=127.0.0.1 connection_creation_rate 0.0002")
	}, bindEcho)
	other := start(t, func(c *Config) { c.Slots = slots }, bindEcho)
	first := dial(t, l)
	if !first.served(soon) {
		t.Fatal("a connection within the quota was not served")
	}
	for range 5 {
		dial(t, l)
	}
	until(t, "five connections are held", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.held == 5
	})
	if !dial(t, other).served(soon) {
		t.Error("a connection had to wait for held connections")
	}
}

func TestLimitOfOneAddress(t *testing.T) {
	rejected := make(chan Reason, 10)
	l := start(t, func(c *Config) {
		c.Slots = NewSlots()
		c.Slots.SetAddresses(map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 1})
		c.Events.Refused = func(_ netip.AddrPort, why Reason) { rejected <- why }
	}, bindEcho)
	c := dial(t, l)
	c.send(heartbeat(1))
	c.receive(newHeartbeatResponse())
	dial(t, l).ended()
	if why := <-rejected; why != TooManyFromIP {
		t.Error(why)
	}
}

// TestConnectionRate checks that accepting is delayed above the listener-level or broker-level connection rate, except for inter-broker connections.
func TestConnectionRate(t *testing.T) {
	t.Parallel()
	slots := NewSlots()
	slots.SetRate(2)
	for name, set := range map[string]func(*Config){
		"one listener": func(c *Config) { c.MaxConnectionRate = 2 },
		"all":          func(c *Config) { c.Slots = slots },
	} {
		l := start(t, set, bindEcho)
		started := time.Now()
		for range 22 { // 20 fit in the first window, and the rest wait
			c := dial(t, l)
			c.send(heartbeat(1))
			c.receive(newHeartbeatResponse())
			_ = c.Close()
		}
		if time.Since(started) < 100*time.Millisecond {
			t.Errorf("%s: a burst of 22 connections was not delayed by a rate of 2 per second", name)
		}
	}
	now := time.Now()
	for range 20 {
		slots.pause(false, now)
	}
	if slots.pause(true, now) != 0 || slots.pause(false, now) == 0 {
		t.Error("a broker connection was delayed, or a client connection was not")
	}
}

// TestHeldConnectionsCountInNoRate checks that connections rejected by a per-IP quota do not count toward the overall rate, which would delay other
// clients.
func TestHeldConnectionsCountInNoRate(t *testing.T) {
	const rate = 0.25
	slots := NewSlots()
	slots.SetRate(rate)
	for name, set := range map[string]func(*Config){
		"one listener": func(c *Config) { c.MaxConnectionRate = rate },
		"all":          func(c *Config) { c.Slots = slots },
	} {
		t.Run(name, func(t *testing.T) {
			l := start(t, func(c *Config) {
				c.Quotas = quotas(t, lasting, oneConnection)
				set(c)
			}, bindEcho)
			var clients []*client
			for range 50 { // if counted, each after the second would wait 1 s, and the last ones would time out
				clients = append(clients, dial(t, l))
			}
			for _, c := range clients[1:] {
				c.ended()
			}
		})
	}
}

// TestLimitsChangeWhileServing checks that changed limits apply to the next connection on any listener and leave open connections alone.
func TestLimitsChangeWhileServing(t *testing.T) {
	rejected := make(chan Reason, 10)
	slots := NewSlots()
	l := start(t, func(c *Config) { c.Slots = slots }, bindEcho)
	other := start(t, func(c *Config) {
		c.Slots = slots
		c.Events.Refused = func(_ netip.AddrPort, why Reason) { rejected <- why }
	}, bindEcho)
	first := dial(t, l)
	exchange := func(c *client) {
		c.send(heartbeat(1))
		c.receive(newHeartbeatResponse())
	}
	exchange(first)
	for name, set := range map[string]func(){
		"all addresses": func() { slots.SetPerIP(1) },
		"this address":  func() { slots.SetAddresses(map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 1}) },
	} {
		slots.SetPerIP(10)
		slots.SetAddresses(nil)
		set()
		dial(t, other).ended()
		if why := <-rejected; why != TooManyFromIP {
			t.Errorf("with a limit of one connection for %s: got reason %v", name, why)
		}
		exchange(first)
	}
	slots.SetPerIP(2)
	slots.SetAddresses(nil)
	exchange(dial(t, other))
}
