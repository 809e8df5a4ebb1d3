package core

import (
	"math/bits"
	"slices"
	"time"

	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
)

// When a process dies, the kernel immediately closes its sockets and resets new connections to its ports. deathWatch treats that as proof of a crash:
//
//	alive      ──(the peer closes its connection)──▶ suspected
//	suspected  ──(all listeners refuse)──▶ 50 ms ──(all listeners refuse)──▶ dead
//	suspected  ──(five dials are accepted or time out, or a heartbeat arrives)──▶ alive
//	no contact ──(all listeners accept a connection, and later refuse)──▶ suspected
//
// A controller that has just become active has had no contact with any broker. It dials each broker until the first heartbeat arrives, so that it
// also detects brokers that crash in that window.
//
// A listener that accepts a connection is dialed again, because a dying process closes its sockets one at a time: the listener may still be open
// after the connection has closed.
//
// docs/internals/design/0004-fencing-crashed-brokers.md explains each rule.

const (
	// refusalsNeeded is how many consecutive times all listeners must refuse. refusalPauseMs is the delay between those dials, which is longer than a
	// process needs to rebind a listener.
	refusalsNeeded = 2
	refusalPauseMs = 50
	// maxDials limits the number of dials each time a broker is suspected.
	maxDials = 5
	// noContactIntervalMs is the interval between dials of a broker that has not contacted this controller yet. It must be shorter than the heartbeat
	// interval (2 s by default), or dialing would be slower than waiting for the heartbeat.
	noContactIntervalMs = 250
	// maxStartupDials is the number of retries with startupBackoff, after which only heartbeats trigger further dials.
	maxStartupDials = 5
	// maxListeners limits the number of listeners to dial. A broker with more listeners, which does not occur in practice, is fenced only by session
	// expiry.
	maxListeners = 16
)

// startupBackoff delays the next dial after one that did not reach all listeners of a broker, which may still be starting. Only a standby controller
// retries often enough to reach the maximum of about 7 minutes.
var startupBackoff = backoff.Schedule{Initial: 100 * time.Millisecond, Max: 100 * time.Millisecond << 12}

// deathWatch detects crashed brokers. It is owned by the core and has no clock or I/O. The zero value watches no brokers. It has at most one entry
// per registered broker.
type deathWatch struct {
	brokers map[kafka.BrokerID]*watchedBroker
	number  uint64 // number of the latest dial
	// pruned and surveyedIn are the images that tick and survey have last processed, or nil. Both run after every event, and skip unchanged brokers.
	pruned, surveyedIn *image.Image
}

// watchedBroker is the state of one broker incarnation.
type watchedBroker struct {
	epoch kafka.BrokerEpoch
	// registration is the version of the registration that listeners was last compared with.
	registration *image.Broker
	// conn is the connection of the broker's last heartbeat. It is 0 if there is no connection to watch, because the heartbeat was sent in process or
	// this controller closed the connection.
	conn uint64
	// reached holds, for each listener, the address that accepted a connection from this controller, or "" if none has yet. A refusal from an address
	// that has never accepted proves nothing, because the address may be reachable only by clients.
	listeners, reached []string
	heartbeats         uint // heartbeats received while a listener had not been reached
	startupDials       int  // failed dials before all listeners were reached

	noContact bool // no heartbeat or registration since this controller became active

	dial      uint64 // number of the dial in flight, or 0
	suspected bool   // the broker closed its connection and has not made contact since
	dials     int    // dials since the broker became suspected
	refusals  int    // consecutive dials that all listeners refused
	dueMs     int64  // time of the next dial, or 0
	// fencedMs is when the broker was fenced as dead or hanging, or 0 if it was not.
	fencedMs int64
}

// survey schedules a standby controller's first dial of each unfenced broker in another process. The standby thereby learns which addresses accept its
// connections, and can prove the crash of a broker that dies together with the active controller.
func (w *deathWatch) survey(img *image.Image, nowMs int64, self kafka.NodeID) {
	if !brokersChanged(&w.surveyedIn, img) {
		return
	}
	for b := range img.Brokers() {
		if !b.SupportsFastFailover() || b.Fenced || kafka.NodeID(b.ID) == self {
			continue
		}
		if known := w.watch(b); !known.allReached() && known.dial == 0 && known.dueMs == 0 {
			known.dueMs = nowMs + startupBackoff.Delay(known.startupDials+1).Milliseconds()
		}
	}
}

// surveyed records the result of a standby controller's dial.
func (w *deathWatch) surveyed(ev Dialed) {
	if b := w.finishDial(ev); b != nil {
		b.recordReached(ev.Answers)
		b.startupDials++
		if !b.allReached() {
			w.surveyedIn = nil // the next survey schedules another dial
		}
	}
}

// watch returns the state of a broker incarnation, creating it if necessary.
func (w *deathWatch) watch(b *image.Broker) *watchedBroker {
	known := w.brokers[b.ID]
	if known != nil && known.registration == b {
		return known
	}
	if known == nil || known.epoch != b.Epoch || !slices.Equal(known.listeners, listenersOf(b)) {
		known = newWatched(b)
		if w.brokers == nil {
			w.brokers = map[kafka.BrokerID]*watchedBroker{}
		}
		w.brokers[b.ID] = known
	}
	known.registration = b
	return known
}

// reset discards everything except the addresses that have accepted a connection. It is called when the controller's role changes.
func (w *deathWatch) reset() {
	w.pruned, w.surveyedIn = nil, nil
	for _, b := range w.brokers {
		*b = watchedBroker{epoch: b.epoch, listeners: b.listeners, reached: b.reached}
	}
}

// begin starts watching all unfenced brokers except local, which runs in this process. Their first dials are due at nowMs.
func (w *deathWatch) begin(img *image.Image, nowMs int64, local kafka.BrokerID) {
	w.reset()
	for b := range img.Brokers() {
		if b.Fenced || b.ID == local {
			continue
		}
		known := w.watch(b)
		known.noContact = len(known.listeners) > 0
		if known.noContact {
			known.dueMs = nowMs
		}
	}
}

func newWatched(b *image.Broker) *watchedBroker {
	listeners := listenersOf(b)
	return &watchedBroker{epoch: b.Epoch, listeners: listeners, reached: make([]string, len(listeners))}
}

// recordContact records a heartbeat or registration that arrived on conn from the registered broker b, and returns any dial that is due. A listener
// may be unreached because the broker is starting or because only clients can reach it. Such listeners are dialed again on the 1st, 2nd, 4th, 8th, …
// heartbeat.
func (w *deathWatch) recordContact(b *image.Broker, conn uint64) []Dial {
	known := w.watch(b)
	if known.suspected { // discard the dial in flight, which was meant to confirm a crash
		known.dial = 0
	}
	if known.suspected || known.noContact {
		known.dueMs = 0
	}
	known.conn, known.suspected, known.noContact, known.refusals, known.fencedMs = conn, false, false, 0, 0
	if b.Fenced || conn == 0 || known.dial != 0 || known.dueMs > 0 || known.allReached() {
		return nil
	}
	if known.heartbeats++; bits.OnesCount(known.heartbeats) > 1 {
		return nil
	}
	return []Dial{w.newDial(b.ID, known, known.listeners)}
}

// listenersOf returns the addresses of a broker's listeners, or nil if it has more than maxListeners.
func listenersOf(b *image.Broker) []string {
	if len(b.Endpoints) > maxListeners {
		return nil
	}
	out := make([]string, len(b.Endpoints))
	for i, e := range b.Endpoints {
		out[i] = e.At().String()
	}
	return out
}

// livenessDial returns a dial that checks whether a broker responds at all. It returns nil if the broker is already being dialed or is suspected.
func (w *deathWatch) livenessDial(id kafka.BrokerID, timeoutMs int64) []Dial {
	b := w.brokers[id]
	if b == nil || b.dial != 0 || b.suspected || len(b.listeners) == 0 {
		return nil
	}
	d := w.newDial(id, b, b.addresses())
	d.LivenessTimeoutMs = timeoutMs
	return []Dial{d}
}

func (w *deathWatch) newDial(id kafka.BrokerID, b *watchedBroker, addresses []string) Dial {
	w.number++
	b.dial = w.number
	return Dial{Broker: id, Epoch: b.epoch, Number: w.number, Addresses: slices.Clone(addresses)}
}

// ended records that a connection has closed. If the connection carried a broker's last heartbeat or registration and the broker closed it, ended
// returns that broker. A fenced broker is not suspected, because it closes its connection during a clean shutdown.
func (w *deathWatch) ended(img *image.Image, nowMs int64, conn uint64, byPeer bool) (kafka.BrokerID, bool) {
	for id, b := range w.brokers {
		if b.conn != conn || conn == 0 {
			continue
		}
		b.conn = 0
		reg := img.Broker(id)
		if !byPeer || reg == nil || reg.Epoch != b.epoch {
			return kafka.NoLeader, false
		}
		if !reg.Fenced && len(b.listeners) > 0 && b.allReached() {
			b.suspect(nowMs)
		}
		return id, true
	}
	return kafka.NoLeader, false
}

// finishDial returns the broker whose dial has finished, or nil if the result is stale.
func (w *deathWatch) finishDial(ev Dialed) *watchedBroker {
	b := w.brokers[ev.Broker]
	if b == nil || b.epoch != ev.Epoch || b.dial != ev.Number || len(ev.Answers) != len(b.listeners) {
		return nil
	}
	b.dial = 0
	return b
}

// dialed records the result of a dial. It returns the broker that the result proves dead, or kafka.NoLeader.
func (w *deathWatch) dialed(nowMs int64, ev Dialed) kafka.BrokerID {
	b := w.finishDial(ev)
	if b == nil {
		return kafka.NoLeader
	}
	refused := !slices.ContainsFunc(ev.Answers, func(a DialAnswer) bool {
		return !a.Refused && !(planted.Is(planted.ProofFromSilence) && a.Reached == "")
	})
	if !b.suspected && b.noContact && refused && b.allReached() {
		b.suspect(0)
	}
	if !b.suspected {
		b.recordReached(ev.Answers)
		b.scheduleDial(nowMs)
		return kafka.NoLeader
	}
	b.dials++
	b.refusals++
	if !refused {
		b.refusals = 0
	}
	switch {
	case b.refusals >= refusalsNeeded, planted.Is(planted.OneRefusal) && refused:
	case b.dials < maxDials:
		b.dueMs = nowMs + refusalPauseMs
		return kafka.NoLeader
	default: // the broker is alive or unreachable; rely on the session timeout
		b.suspected, b.dueMs = false, 0
		if b.noContact {
			b.dueMs = nowMs + noContactIntervalMs
		}
		return kafka.NoLeader
	}
	b.dueMs = 0 // the broker stays suspected until it makes contact
	return ev.Broker
}

// suspect marks the broker as suspected and schedules its first dial for dueMs.
func (b *watchedBroker) suspect(dueMs int64) {
	b.suspected, b.dials, b.refusals, b.dueMs, b.dial = true, 0, 0, dueMs, 0
}

// recordReached records which listeners accepted a connection.
func (b *watchedBroker) recordReached(responses []DialAnswer) {
	for i, a := range responses {
		if a.Reached != "" {
			b.reached[i] = a.Reached
		}
	}
}

// scheduleDial schedules the next dial of a broker that is not suspected.
func (b *watchedBroker) scheduleDial(nowMs int64) {
	switch {
	case b.noContact:
		b.dueMs = nowMs + noContactIntervalMs
	case !b.allReached() && b.startupDials < maxStartupDials:
		b.startupDials++
		b.dueMs = nowMs + startupBackoff.Delay(b.startupDials).Milliseconds()
	}
}

// addresses returns the address to dial for each listener: the one that accepted a connection before, or else the advertised one.
func (b *watchedBroker) addresses() []string {
	out := slices.Clone(b.reached)
	for i := range out {
		if out[i] == "" {
			out[i] = b.listeners[i]
		}
	}
	return out
}

// allReached reports whether every listener has accepted a connection from this controller.
func (b *watchedBroker) allReached() bool { return !slices.Contains(b.reached, "") }

// tick returns the dials that are due, and drops brokers that are no longer registered.
func (w *deathWatch) tick(img *image.Image, nowMs int64) (dials []Dial) {
	changed := brokersChanged(&w.pruned, img)
	var due []kafka.BrokerID
	for id, b := range w.brokers {
		if !changed && b.dueMs == 0 && !b.suspected {
			continue
		}
		switch reg := img.Broker(id); {
		case reg == nil || reg.Epoch != b.epoch:
			delete(w.brokers, id)
		case reg.Fenced:
			b.suspected, b.dueMs = false, 0 // already fenced, so no proof is needed
		case b.dueMs > 0 && nowMs >= b.dueMs && b.dial == 0:
			b.dueMs = 0
			due = append(due, id)
		}
	}
	slices.Sort(due) // for determinism
	for _, id := range due {
		dials = append(dials, w.newDial(id, w.brokers[id], w.brokers[id].addresses()))
	}
	return dials
}

// nextMs returns the time at which tick must run next, or 0 if nothing is scheduled.
func (w *deathWatch) nextMs() (next int64) {
	for _, b := range w.brokers {
		if b.dueMs > 0 && b.dial == 0 && (next == 0 || b.dueMs < next) {
			next = b.dueMs
		}
	}
	return next
}

// monitored reports whether a crash of the broker would be detected immediately. That requires that all of its listeners have been reached, and that
// it either has an open connection or is being dialed until it has one.
func (b *watchedBroker) monitored() bool {
	return b != nil && (b.conn != 0 || b.noContact) && len(b.listeners) > 0 && b.allReached()
}

// monitored returns the number of monitored brokers.
func (w *deathWatch) monitored() (n int) {
	for _, b := range w.brokers {
		if b.monitored() {
			n++
		}
	}
	return n
}

// majoritySuspected reports whether more than half of the brokers that were live withinMs ago appear dead or hanging. In that case it is more likely
// that this controller is partitioned.
func (w *deathWatch) majoritySuspected(img *image.Image, nowMs, withinMs int64, hangs func(kafka.BrokerID) bool) bool {
	all, dead := 0, 0
	for reg := range img.Brokers() {
		b := w.brokers[reg.ID]
		here := b != nil && b.epoch == reg.Epoch
		switch {
		case !reg.Fenced:
			all++
			if here && b.suspected || hangs(reg.ID) {
				dead++
			}
		case here && b.fencedMs > 0 && nowMs-b.fencedMs <= withinMs:
			all, dead = all+1, dead+1
		}
	}
	return 2*dead > all && !planted.Is(planted.AllowMassFencing)
}
