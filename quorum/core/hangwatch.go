package core

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
)

// When a process hangs, the kernel keeps its sockets open and continues to accept connections, so deathWatch cannot detect it. kvorum brokers,
// however, fetch the metadata log again as soon as they get a response, and mark their Fetches accordingly ("steady" brokers). hangWatch detects a
// hang when those Fetches stop:
//
//	alive ──(silence)──▶ checking ──(a listener accepts the connection but does not respond)──▶ hanging
//	checking ──(a Fetch, a heartbeat, or a response on any listener)──▶ alive
//
// Anything that the broker sent earlier enters the core's queue before the result of the liveness check, so a controller that is itself slow does not
// fence healthy brokers.
//
// docs/internals/design/0013-hanging-brokers.md explains each rule.

const (
	// LivenessTimeoutMs is how long a broker has to respond to a liveness check. It is a thousand times the response time of an idle machine.
	LivenessTimeoutMs = 500
	// earlyCheckDivisor divides the hang timeout into the timeout of an early check, which must still exceed the round-trip time.
	earlyCheckDivisor = 12
	// recheckMs is the delay after an inconclusive liveness check.
	recheckMs = 250
	// lateMs is the silence after which a broker counts as possibly hanging. It is slightly longer than a Fetch long poll.
	lateMs = 600
)

// hangWatch detects hanging brokers. It is owned by the core and has no clock or I/O. It has at most one entry per registered broker.
type hangWatch struct {
	brokers map[kafka.BrokerID]*steadyBroker
	pruned  *image.Image // the image with which brokers was last compared; may be nil
	// recovered lists the brokers that were hanging or fenced, and have made contact in this step before their session would have expired.
	recovered []kafka.BrokerID
}

// steadyBroker is the state of one broker incarnation.
type steadyBroker struct {
	epoch kafka.BrokerEpoch
	// timeoutMs is the silence after which the broker is considered hanging. It includes the liveness check.
	timeoutMs     int64
	lastContactMs int64
	checkAtMs     int64  // when to start a check unless the broker makes contact first
	checkNumber   uint64 // dial number of the check in flight, or 0
	unresponsive  bool   // the host accepted the last check, but the broker did not respond
	checkFailed   bool   // the broker did not respond to the last check, whether or not its host did
	fenced        bool   // fenced for its silence, with no contact since
	// early is true if the check started before the timeout was due, as the first check of a new active controller does. It needs a witness.
	early    bool
	fencedMs int64 // when the broker was last fenced for its silence
}

// begin starts watching the brokers in other processes that are known to fetch continuously. They are checked immediately, because one of them may have
// failed together with the previous active controller.
func (w *hangWatch) begin(img *image.Image, nowMs, timeoutMs int64, self kafka.NodeID) {
	w.brokers = map[kafka.BrokerID]*steadyBroker{}
	for b := range img.Brokers() {
		if b.SupportsFastFailover() && !b.Fenced && kafka.NodeID(b.ID) != self {
			w.brokers[b.ID] = &steadyBroker{epoch: b.Epoch, timeoutMs: timeoutMs, lastContactMs: nowMs, checkAtMs: nowMs}
		}
	}
}

// recordFenced records that a broker was fenced for its silence.
func (w *hangWatch) recordFenced(id kafka.BrokerID, nowMs int64) {
	w.brokers[id].fenced, w.brokers[id].fencedMs = true, nowMs
}

// steady records a Fetch from a broker that fetches continuously.
func (w *hangWatch) steady(b *image.Broker, nowMs, timeoutMs, sessionMs int64) {
	if known := w.brokers[b.ID]; known == nil || known.epoch != b.Epoch {
		if w.brokers == nil {
			w.brokers = map[kafka.BrokerID]*steadyBroker{}
		}
		w.brokers[b.ID] = &steadyBroker{epoch: b.Epoch, timeoutMs: timeoutMs}
	} else if known.fencedMs > 0 && nowMs-known.fencedMs >= stableMs {
		known.timeoutMs, known.fenced = timeoutMs, false
	}
	w.recordContact(b.ID, nowMs, sessionMs)
}

// recordContact records contact from a broker. If the broker had been fenced for hanging, either wrongly or because it hangs repeatedly, its timeout
// doubles, up to the session timeout. This keeps partition leaders from moving on each of its pauses.
func (w *hangWatch) recordContact(id kafka.BrokerID, nowMs, sessionMs int64) {
	b := w.brokers[id]
	if b == nil {
		return
	}
	// A new active controller checks every broker before its timeout is due, so an unresponsive broker is not necessarily a suspect yet.
	if silentMs := nowMs - b.lastContactMs; (b.fenced || b.unresponsive && silentMs >= b.timeoutMs) && silentMs < sessionMs {
		w.recovered = append(w.recovered, id)
	}
	if b.fenced {
		b.timeoutMs = min(2*b.timeoutMs, max(sessionMs, b.timeoutMs))
	}
	b.lastContactMs, b.checkFailed = nowMs, false
	b.checkAtMs, b.checkNumber, b.unresponsive, b.fenced = nowMs+b.timeoutMs-LivenessTimeoutMs, 0, false, false
}

// takeRecovered returns and clears the list of recovered brokers.
func (w *hangWatch) takeRecovered() (ids []kafka.BrokerID) {
	ids, w.recovered = w.recovered, nil
	return ids
}

// tick returns the brokers that are due for a liveness check, and drops brokers that are no longer registered. It runs after every event, so it looks
// up as few brokers in the image as possible.
func (w *hangWatch) tick(img *image.Image, nowMs int64) (toCheck []kafka.BrokerID) {
	changed := brokersChanged(&w.pruned, img)
	for id, b := range w.brokers {
		switch {
		case changed && !b.registered(img, id):
			delete(w.brokers, id)
		case nowMs >= b.checkAtMs && b.due(img, id):
			b.checkAtMs, b.early = nowMs+recheckMs, nowMs+LivenessTimeoutMs < b.lastContactMs+b.timeoutMs
			toCheck = append(toCheck, id)
		}
	}
	slices.Sort(toCheck) // for determinism
	return toCheck
}

// brokersChanged reports whether the broker registrations of img differ from the ones in *last, which may be nil. It then stores img in *last.
func brokersChanged(last **image.Image, img *image.Image) bool {
	changed := *last == nil || !(*last).SameBrokers(img)
	*last = img
	return changed
}

func (b *steadyBroker) registered(img *image.Image, id kafka.BrokerID) bool {
	reg := img.Broker(id)
	return reg != nil && reg.Epoch == b.epoch
}

// due reports whether the broker will be checked at checkAtMs: it is unfenced and not shutting down, and no check is in flight.
func (b *steadyBroker) due(img *image.Image, id kafka.BrokerID) bool {
	reg := img.Broker(id)
	return reg != nil && !reg.Fenced && !reg.InControlledShutdown && b.checkNumber == 0
}

// checkStarted records the liveness check in flight.
func (w *hangWatch) checkStarted(d Dial) { w.brokers[d.Broker].checkNumber = d.Number }

// checkFinished records the result of a liveness check and reports whether the broker is hanging.
func (w *hangWatch) checkFinished(nowMs, sessionMs int64, ev Dialed) bool {
	b := w.brokers[ev.Broker]
	if b == nil || b.epoch != ev.Epoch || b.checkNumber == 0 || b.checkNumber != ev.Number {
		return false
	}
	if slices.ContainsFunc(ev.Answers, func(a DialAnswer) bool { return a.Responded }) && !planted.Is(planted.IgnoreProbeResponses) {
		w.recordContact(ev.Broker, nowMs, sessionMs)
		return false
	}
	b.checkNumber, b.checkAtMs, b.checkFailed = 0, nowMs+recheckMs, true
	b.unresponsive = planted.Is(planted.UnreachableIsHung) || slices.ContainsFunc(ev.Answers, func(a DialAnswer) bool { return a.Reached != "" })
	return b.unresponsive && !b.early
}

// hangs reports whether a broker was found to be hanging and has not made contact since.
func (w *hangWatch) hangs(id kafka.BrokerID) bool {
	b := w.brokers[id]
	return b != nil && b.unresponsive
}

// silent reports whether a broker has failed a liveness check or has made no contact for its timeout.
func (w *hangWatch) silent(id kafka.BrokerID, nowMs int64) bool {
	b := w.brokers[id]
	return b != nil && (b.checkFailed || nowMs-b.lastContactMs >= b.timeoutMs)
}

// late reports whether contact from a broker is overdue. If several brokers hang at the same time, one is detected first, and at that point the
// others are only late.
func (w *hangWatch) late(id kafka.BrokerID, nowMs int64) bool {
	b := w.brokers[id]
	return b != nil && (nowMs-b.lastContactMs >= lateMs || b.checkFailed || b.checkNumber != 0)
}

// nextMs returns the time at which tick must run next, or 0 if nothing is scheduled.
func (w *hangWatch) nextMs(img *image.Image) (next int64) {
	for id, b := range w.brokers {
		if (next == 0 || b.checkAtMs < next) && b.due(img, id) {
			next = b.checkAtMs
		}
	}
	return next
}
