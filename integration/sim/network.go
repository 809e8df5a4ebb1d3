package sim

// network holds the messages in flight between nodes. A message may arrive out of order, late, or never.
type network struct {
	messages []message
	cut      map[[2]node]int // the number of faults that cut each directed link
	slow     map[node]int    // the maximum delay, in steps, of each slow sender
}

// message is one request or response.
type message struct {
	from, to node
	instance int // the receiver's process instance at send time; a restarted process has new connections
	after    int // the earliest step at which it arrives
	arrive   func()
}

// maxMessages limits the messages in flight. Every sender waits for a response or a timeout before it sends again, so a healthy cluster has only a
// few dozen.
const maxMessages = 400

// send sends a message. The message is lost if its link is cut or if the receiving process exits first.
func (w *World) send(from, to node, arrive func()) {
	if w.network.cut[[2]node{from, to}] > 0 {
		w.event("message lost on a cut link")
		return
	}
	if len(w.network.messages) >= maxMessages {
		w.fail("Bounded", "more than %d messages are in flight", maxMessages)
	}
	m := message{from, to, w.instance(to), 0, arrive}
	if steps := w.network.slow[from]; steps > 0 {
		m.after = w.step + w.rnd.IntN(steps)
		w.event("message delayed")
	}
	w.network.messages = append(w.network.messages, m)
}

// sendLate sends a message with a delay of the given number of steps.
func (w *World) sendLate(from, to node, steps int, arrive func()) {
	n := len(w.network.messages)
	if w.send(from, to, arrive); len(w.network.messages) > n {
		w.network.messages[n].after = w.step + steps
	}
}

// instance returns the number of times that a node has started, which identifies its current process.
func (w *World) instance(n node) int {
	switch {
	case n == outside:
		return 0
	case n >= firstController:
		return w.controller(n).starts
	default:
		return w.brokers[n].starts
	}
}

// receives reports whether a process currently accepts messages.
func (w *World) receives(n node) bool {
	switch {
	case n == outside:
		return true
	case n >= firstController:
		return !w.controller(n).paused
	default:
		return !w.brokers[n].paused
	}
}

// alive reports whether a node's process is running.
func (w *World) alive(n node) bool {
	switch {
	case n == outside:
		return true
	case n >= firstController:
		return w.controller(n).up
	default:
		return w.brokers[n].up
	}
}

// deliver delivers one message, preferring older ones.
func (w *World) deliver() {
	n := len(w.network.messages)
	if n == 0 {
		return
	}
	i := w.rnd.IntN(n)
	if !w.chance(4) {
		i = w.rnd.IntN(1 + i)
	}
	m := w.network.messages[i]
	if m.after > w.step && !w.healing {
		return
	}
	if w.alive(m.to) && m.instance == w.instance(m.to) && !w.receives(m.to) {
		return // the process is paused, so its kernel buffers the message
	}
	w.network.messages = append(w.network.messages[:i], w.network.messages[i+1:]...)
	if w.network.cut[[2]node{m.from, m.to}] > 0 || !w.alive(m.to) || m.instance != w.instance(m.to) {
		return
	}
	m.arrive()
}

// slowDown delays a node's future messages by up to the given number of steps, until the returned function is called.
func (w *World) slowDown(n node, steps int) (end func()) {
	if w.network.slow == nil {
		w.network.slow = map[node]int{}
	}
	w.network.slow[n] = steps
	w.tracef("messages from node %d are delayed", n)
	return func() { delete(w.network.slow, n) }
}

// holdBack delays the in-flight messages of a process that has just died by up to the given number of steps, so that they can arrive long after it
// has restarted.
func (w *World) holdBack(from node, steps int) {
	for i := range w.network.messages {
		if m := &w.network.messages[i]; m.from == from {
			m.after = max(m.after, w.step+w.rnd.IntN(steps))
			w.event("message outlived its sender")
		}
	}
}

// cutLink drops the messages from one node to another until the returned function is called.
func (w *World) cutLink(from, to node) (heal func()) {
	if w.network.cut == nil {
		w.network.cut = map[[2]node]int{}
	}
	w.network.cut[[2]node{from, to}]++
	return func() { w.network.cut[[2]node{from, to}]-- }
}

// isolated reports whether a controller's links to all other controllers are cut.
func (w *World) isolated(n node) bool {
	for i := range controllerCount {
		if other := node(firstController + i); other != n && w.network.cut[[2]node{n, other}] == 0 {
			return false
		}
	}
	return true
}
