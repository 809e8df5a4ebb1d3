package listener

import (
	"context"
	"testing"
	"time"

	"kvorum/protocol"
)

// served reports whether a request gets its response within the given time.
func (c *client) served(within time.Duration) bool {
	c.send(heartbeat(1))
	_ = c.SetReadDeadline(time.Now().Add(within))
	_, err := c.frame()
	return err == nil
}

const soon, never = 20 * time.Second, 200 * time.Millisecond

// TestConnectionsWaitForASlot checks that a connection over the limit waits until a slot is freed or the limit is raised.
func TestConnectionsWaitForASlot(t *testing.T) {
	l := start(t, func(c *Config) { c.MaxConnections = 2 }, bindEcho)
	first, second := dial(t, l), dial(t, l)
	if !first.served(soon) || !second.served(soon) {
		t.Fatal("connections within the limit were not served")
	}
	third := dial(t, l)
	if third.served(never) {
		t.Fatal("a connection over the limit was served")
	}
	fourth := dial(t, l) // queued behind the third
	_ = first.Close()
	_ = third.SetReadDeadline(time.Now().Add(soon))
	if _, err := third.frame(); err != nil {
		t.Fatal("the freed slot was not given to the waiting connection:", err)
	}
	if fourth.served(never) {
		t.Fatal("one slot was given to two connections")
	}
	l.SetLimits(Limits{MaxConnections: 3})
	_ = fourth.SetReadDeadline(time.Now().Add(soon))
	if _, err := fourth.frame(); err != nil {
		t.Fatal("the added slot was not given to the waiting connection:", err)
	}
	dial(t, l) // still waiting when the listener closes
}

// awaitIdle waits until no connection has a request in flight. A connection counts as busy briefly after its client has received the response.
func awaitIdle(t *testing.T, l *Listener) {
	t.Helper()
	busy := func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		for c := range l.conns {
			if c.dispatcher.busy() {
				return true
			}
		}
		return false
	}
	for deadline := time.Now().Add(soon); busy(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for a connection to become idle")
		}
	}
}

// TestBrokersTakeSlots checks that listeners share slots, and that a connection to the inter-broker listener evicts the longest-idle client.
func TestBrokersTakeSlots(t *testing.T) {
	slots := NewSlots()
	slots.SetMax(2)
	var ends *closes
	clients := start(t, func(c *Config) { c.Slots = slots; ends = watch(c) }, bindEcho)
	brokers := start(t, func(c *Config) { c.Slots, c.Privileged = slots, true }, bindEcho)
	idle, active := dial(t, clients), dial(t, clients)
	for _, c := range []*client{idle, active, active} {
		if !c.served(soon) {
			t.Fatal("connections within the limit were not served")
		}
		awaitIdle(t, clients)
	}
	broker := dial(t, brokers)
	if !broker.served(soon) {
		t.Fatal("a broker connection had to wait for a slot")
	}
	idle.ended()
	ends.want(t, TooMany)
	if !active.served(soon) || dial(t, clients).served(never) {
		t.Error("the wrong client was evicted, or an extra client was admitted")
	}
}

// TestEachBrokerTakesItsOwnSlot checks that an evicted client whose request is still running counts as freeing one slot only, so the next broker
// evicts another client.
func TestEachBrokerTakesItsOwnSlot(t *testing.T) {
	slots := NewSlots()
	slots.SetMax(2)
	began, finish := make(chan struct{}, 2), make(chan struct{})
	clients := start(t, func(c *Config) { c.Slots = slots }, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(context.Context, *Request) (Response, error) {
			began <- struct{}{}
			<-finish
			return NoReply(), nil
		})
	})
	brokers := start(t, func(c *Config) { c.Slots, c.Privileged = slots, true }, bindEcho)
	t.Cleanup(func() { close(finish) })
	busy := []*client{dial(t, clients), dial(t, clients)}
	for _, c := range busy {
		c.send(heartbeat(4))
		<-began
	}
	for range busy {
		if !dial(t, brokers).served(soon) {
			t.Fatal("a broker connection had to wait for a slot")
		}
	}
	for _, c := range busy {
		c.ended()
	}
}

// TestLowerLimitEndsIdleConnections checks that lowering the limit closes the longest-idle client connections and no others.
func TestLowerLimitEndsIdleConnections(t *testing.T) {
	slots := NewSlots()
	clients := start(t, func(c *Config) { c.Slots = slots }, bindEcho)
	brokers := start(t, func(c *Config) { c.Slots, c.Privileged = slots, true }, bindEcho)
	broker := dial(t, brokers)
	open := []*client{dial(t, clients), dial(t, clients), dial(t, clients), dial(t, clients)}
	for _, c := range append(append([]*client{broker}, open...), open[0]) { // the second and third have been idle the longest
		if !c.served(soon) {
			t.Fatal("a connection was not served")
		}
		awaitIdle(t, clients)
	}
	slots.SetMax(3)
	open[1].ended()
	open[2].ended()
	for _, c := range []*client{broker, open[0], open[3]} {
		if !c.served(soon) {
			t.Error("a connection within the limit was closed")
		}
	}
}

// TestLargeFrameInSmallBudget checks that a small budget still admits a request within Kafka's limits.
func TestLargeFrameInSmallBudget(t *testing.T) {
	l := start(t, func(c *Config) { onBroker(bindProduce)(c); c.Budget = NewBudget(MinBudget) }, nil)
	c := dial(t, l)
	req := produce(1, 30<<20)
	for range 2 {
		c.send(req)
	}
	for range 2 {
		c.receive(req.ResponseKind())
	}
}

func bindProduce(h *protocol.Handlers[Handler]) { h.Bind(protocol.KeyProduce, answerEmpty) }
