package cluster

import (
	"fmt"

	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	quorum "kvorum/quorum/core"
)

// When a process dies, its kernel closes its connections and refuses new ones. A machine that loses power does neither. A device on the network path
// can do both while the broker is alive (docs/internals/design/0004-fencing-crashed-brokers.md).

// connection returns the ID of the connection between the current broker process and the current controller process.
func (w *World) connection(b *Broker, c *controllerNode) uint64 {
	return uint64(b.ID+1)<<48 | uint64(b.Starts)<<24 | uint64(c.id-firstController+1)<<20 | uint64(c.starts)
}

// disconnect closes the broker's connections to the controllers, either from the broker's side or from the network.
func (b *Broker) disconnect() {
	b.lastDisconnect = b.Starts
	for _, c := range b.w.controllers {
		conn := b.w.connection(b, c)
		b.w.Net.Send(b.Node(), c.node(), func() {
			c.inbox = append(c.inbox, quorum.ConnectionEnded{Connection: conn, ByPeer: true})
		})
	}
}

// connect returns the result of a connection attempt to a broker's only listener.
func (w *World) connect(from network.Node, b *Broker) quorum.DialAnswer {
	switch {
	case !w.Net.Connected(from, b.Node()), b.poweredOff:
		w.Event("dial timed out")
		return quorum.DialAnswer{}
	case b.fakeDeaths > 0, !b.Up:
		w.Event("dial refused")
		return quorum.DialAnswer{Refused: true}
	}
	// The kernel also accepts connections for a paused process.
	return quorum.DialAnswer{Reached: fmt.Sprintf("127.0.0.%d:9092", b.ID), Responded: !b.paused}
}

// dial executes a controller's dial. The result reflects the broker's state at the time when the connection attempt arrives.
func (c *controllerNode) dial(d quorum.Dial) {
	w, b := c.w, c.w.Brokers[d.Broker]
	w.Net.Send(c.node(), c.node(), func() {
		a := w.connect(c.node(), b)
		if c.refused[b.ID]++; !a.Refused {
			c.refused[b.ID] = 0
		}
		report := func() {
			c.inbox = append(c.inbox, quorum.Dialed{Broker: d.Broker, Epoch: d.Epoch, Number: d.Number, Answers: []quorum.DialAnswer{a}})
		}
		if d.LivenessTimeoutMs > 0 && !a.Responded && !a.Refused {
			w.Net.SendLate(c.node(), c.node(), 2*int(d.LivenessTimeoutMs), report) // A millisecond is about two steps.
		} else {
			report()
		}
	})
}

// checkProof checks that some broker has refused two consecutive connections, with no timeout between them.
func (c *controllerNode) checkProof() {
	for id, times := range c.refused {
		if times >= 2 {
			c.refused[id] = 0
			return
		}
	}
	c.w.Failf("ProofOfDeath", "controller %d fenced a broker on proof of death, but no broker refused two connections", c.id)
}

// noteHandling records which decision precedes a heartbeat. The arrival time cannot tell, because a heartbeat can wait in the inbox behind the dial
// that proves its sender dead. The controller then handles the heartbeat after the decision, and knows that it is not partitioned from that broker.
func (c *controllerNode) noteHandling(q *controllerRequest) {
	if q != nil && q.heartbeat > 0 {
		q.followsDecision = max(c.proven[q.from], c.deciding[q.from])
	}
}

// checkSuspicion checks that at most half of the brokers are declared dead within one session timeout. If more appear dead, the controller itself is
// more likely to be partitioned. A broker that has since returned does not count, because it sent a heartbeat or could have sent one.
func (c *controllerNode) checkSuspicion(now *quorum.State) {
	var last int64
	for id := range c.proven {
		was, is := c.state.Image.Broker(kafka.BrokerID(id)), now.Image.Broker(kafka.BrokerID(id))
		if was == nil || is == nil || !is.Fenced || is.Epoch != was.Epoch {
			c.proven[id] = 0
			continue
		}
		if !was.Fenced {
			c.proven[id], c.deciding[id] = c.deciding[id], 0
		}
		if b := c.w.Brokers[id]; b.Up && b.fakeDeaths == 0 || c.proven[id] < b.startedAt {
			c.proven[id] = 0
		}
		last = max(last, c.proven[id])
	}
	dead := 0
	for _, at := range c.proven {
		if at > 0 && last-at < sessionMs {
			dead++
		}
	}
	registered := 0
	for range c.state.Image.Brokers() {
		registered++
	}
	if registered = max(registered, BrokerCount); 2*dead > registered {
		c.w.Failf("ProofOfDeath", "controller %d fenced %d of %d brokers within one session timeout without suspecting its own network",
			c.id, dead, registered)
	}
}

// fakeDeath closes a live broker's connections and refuses new ones until the returned function is called.
func (w *World) fakeDeath(b *Broker) (end func()) {
	if !b.Up {
		return nil
	}
	w.Tracef("broker %d looks dead", b.ID)
	w.Event("looked dead")
	b.fakeDeaths++
	b.disconnect()
	return func() { b.fakeDeaths-- }
}
