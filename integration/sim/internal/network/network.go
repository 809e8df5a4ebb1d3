// Package network carries the messages of a simulation. A message is a function that runs when it arrives. The network reorders, delays and drops
// messages, and knows nothing about their contents. Package cluster supplies the processes at its ends.
package network

import (
	"math"

	"kvorum/integration/sim/internal/sched"
)

// Node is the address of a simulated process.
type Node int

// Client is the address of all clients. Faults never partition it.
const Client Node = -1

// LateSteps is the maximum delay of a message whose sender has stopped waiting.
const LateSteps = 3000

// Process is the state of the process at a node.
type Process struct {
	// Instance is the number of times that the node has started, which identifies its current process.
	Instance   int
	Up, Paused bool
}

// Network holds the messages in flight between nodes. A message may arrive out of order, late, or never.
type Network struct {
	run      *sched.Scheduler
	process  func(Node) Process
	messages []message
	cut      map[[2]Node]int // the number of faults that cut each directed link
	slow     map[Node]int    // the maximum delay, in steps, of each slow sender
}

// New returns a network without faults. The network calls process for the current state of a receiver.
func New(run *sched.Scheduler, process func(Node) Process) *Network {
	return &Network{run: run, process: process, cut: map[[2]Node]int{}, slow: map[Node]int{}}
}

// message is one request or response.
type message struct {
	from, to Node
	instance int // the receiver's process instance at send time; a restarted process has new connections
	after    int // the earliest step at which it arrives
	arrive   func()
}

// maxMessages limits the messages in flight. Every sender waits for a response or a timeout before it sends again, so a healthy cluster has only a
// few dozen.
const maxMessages = 400

// Send sends a message. The message is lost if its link is cut or if the receiving process exits first.
func (nw *Network) Send(from, to Node, arrive func()) {
	if nw.IsCut(from, to) {
		nw.run.Event("message lost on a cut link")
		return
	}
	if len(nw.messages) >= maxMessages {
		nw.run.Failf("Bounded", "more than %d messages are in flight", maxMessages)
	}
	m := message{from, to, nw.process(to).Instance, 0, arrive}
	if steps := nw.slow[from]; steps > 0 {
		m.after = nw.run.Step + nw.run.Rand.IntN(steps)
		nw.run.Event("message delayed")
	}
	nw.messages = append(nw.messages, m)
}

// SendLate sends a message with a delay of the given number of steps.
func (nw *Network) SendLate(from, to Node, steps int, arrive func()) {
	n := len(nw.messages)
	if nw.Send(from, to, arrive); len(nw.messages) > n {
		nw.messages[n].after = nw.run.Step + steps
	}
}

// Deliver delivers one message, preferring older ones.
func (nw *Network) Deliver() {
	n := len(nw.messages)
	if n == 0 {
		return
	}
	i := nw.run.Rand.IntN(n)
	if !nw.run.Chance(4) {
		i = nw.run.Rand.IntN(1 + i)
	}
	m := nw.messages[i]
	if m.after > nw.run.Step && !nw.run.Healing {
		return
	}
	to := nw.process(m.to)
	connected := to.Up && m.instance == to.Instance
	if connected && to.Paused {
		return // the process is paused, so its kernel buffers the message
	}
	nw.messages = append(nw.messages[:i], nw.messages[i+1:]...)
	if nw.IsCut(m.from, m.to) || !connected {
		return
	}
	m.arrive()
}

// SlowDown delays a node's future messages by up to the given number of steps, until the returned function is called.
func (nw *Network) SlowDown(n Node, steps int) (end func()) {
	nw.slow[n] = steps
	nw.run.Tracef("messages from node %d are delayed", n)
	return func() { delete(nw.slow, n) }
}

// HoldBack delays the in-flight messages of a process that has just died by up to the given number of steps, so that they can arrive long after it
// has restarted.
func (nw *Network) HoldBack(from Node, steps int) {
	for i := range nw.messages {
		if m := &nw.messages[i]; m.from == from {
			m.after = max(m.after, nw.run.Step+nw.run.Rand.IntN(steps))
			nw.run.Event("message outlived its sender")
		}
	}
}

// Cut drops the messages from one node to another until the returned function is called.
func (nw *Network) Cut(from, to Node) (heal func()) {
	nw.cut[[2]Node{from, to}]++
	return func() { nw.cut[[2]Node{from, to}]-- }
}

// IsCut reports whether the messages from one node to another are dropped.
func (nw *Network) IsCut(from, to Node) bool { return nw.cut[[2]Node{from, to}] > 0 }

// Connected reports whether messages pass between two nodes in both directions.
func (nw *Network) Connected(a, b Node) bool { return !nw.IsCut(a, b) && !nw.IsCut(b, a) }

// suspended is the arrival step of a suspended message.
const suspended = math.MaxInt

// Suspend delays the matching in-flight messages until Resume is called or all faults end.
func (nw *Network) Suspend(match func(from, to Node) bool) {
	for i := range nw.messages {
		if m := &nw.messages[i]; match(m.from, m.to) {
			m.after = suspended
		}
	}
}

// Resume lets the suspended messages arrive and returns their number.
func (nw *Network) Resume() (n int) {
	for i := range nw.messages {
		if m := &nw.messages[i]; m.after == suspended {
			m.after = 0
			n++
		}
	}
	return n
}
