package core

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
)

// The kernel of a process that stands still keeps its sockets and goes on taking
// connections, so that deathWatch has no proof. But kvorum's brokers ask for the metadata
// log again as soon as they are answered (steady brokers), and say so. hangWatch tells
// from their silence:
//
//	heard ──(silence)──▶ asked ──(a listener takes the connection and says nothing)──▶ hangs
//	asked ──(a Fetch, a heartbeat, a word from any listener)──▶ heard
//
// What the broker said before has come into the core's queue before the outcome of the
// question: a controller that is slow itself accuses nobody.
//
// docs/internals/design/0013-hanging-brokers.md argues each rule.

const (
	// QuestionMs is how long a broker has for any word to a question: a thousand times what an
	// idle machine takes for one.
	QuestionMs = 500
	// askAgainMs is the time from the outcome of a question that proved nothing to the next.
	askAgainMs = 250
	// lateMs is the silence after which a broker may hang, too: a little more than a Fetch is held.
	lateMs = 600
)

// hangWatch is a value without clock or I/O; the core owns it. It has at most one entry for
// each registered broker.
type hangWatch struct {
	brokers map[kafka.BrokerID]*steadyBroker
}

// steadyBroker is one incarnation.
type steadyBroker struct {
	epoch kafka.BrokerEpoch
	// patienceMs is the silence after which it is taken for hanging; the question is a part
	// of it.
	patienceMs int64
	heardMs    int64
	askMs      int64  // when it is asked unless it is heard before
	question   uint64 // the number of the dial that asks it, 0 if none does
	mute       bool   // the last question was taken by its machine and not answered
	fenced     bool   // for that, and it was not heard since
}

// steady notes a Fetch of a broker that asks all the time.
func (w *hangWatch) steady(b *image.Broker, nowMs, patienceMs, sessionMs int64) {
	if known := w.brokers[b.ID]; known == nil || known.epoch != b.Epoch {
		if w.brokers == nil {
			w.brokers = map[kafka.BrokerID]*steadyBroker{}
		}
		w.brokers[b.ID] = &steadyBroker{epoch: b.Epoch, patienceMs: patienceMs}
	}
	w.heard(b.ID, nowMs, sessionMs)
}

// heard notes a sign of life. Whoever was fenced for nothing, or hangs again and again, is
// given twice the time from then on, up to a session: leaders are not to move with each of
// its pauses.
func (w *hangWatch) heard(id kafka.BrokerID, nowMs, sessionMs int64) {
	b := w.brokers[id]
	if b == nil {
		return
	}
	if b.fenced {
		b.patienceMs = min(2*b.patienceMs, max(sessionMs, b.patienceMs))
	}
	b.heardMs = nowMs
	b.askMs, b.question, b.mute, b.fenced = nowMs+b.patienceMs-QuestionMs, 0, false, false
}

// tick names the brokers whose silence wants a question, and forgets who is no longer
// registered.
func (w *hangWatch) tick(img *image.Image, nowMs int64) (ask []kafka.BrokerID) {
	for _, id := range slices.Sorted(maps.Keys(w.brokers)) { // the same events, the same effects
		switch b := w.brokers[id]; {
		case !b.registered(img, id):
			delete(w.brokers, id)
		case b.due(img, id) && nowMs >= b.askMs:
			b.askMs = nowMs + askAgainMs
			ask = append(ask, id)
		}
	}
	return ask
}

func (b *steadyBroker) registered(img *image.Image, id kafka.BrokerID) bool {
	reg := img.Broker(id)
	return reg != nil && reg.Epoch == b.epoch
}

// due reports whether the broker is asked at askMs: it serves, and no question is out.
func (b *steadyBroker) due(img *image.Image, id kafka.BrokerID) bool {
	reg := img.Broker(id)
	return reg != nil && !reg.Fenced && !reg.InControlledShutdown && b.question == 0
}

// asked notes the question that is out.
func (w *hangWatch) asked(d Dial) { w.brokers[d.Broker].question = d.Number }

// answered notes the outcome of a question, and reports whether the broker hangs.
func (w *hangWatch) answered(nowMs, sessionMs int64, ev Dialed) bool {
	b := w.brokers[ev.Broker]
	if b == nil || b.epoch != ev.Epoch || b.question == 0 || b.question != ev.Number {
		return false
	}
	if slices.ContainsFunc(ev.Answers, func(a DialAnswer) bool { return a.Spoke }) && !planted.Is(planted.DeafToAnswers) {
		w.heard(ev.Broker, nowMs, sessionMs)
		return false
	}
	b.question, b.askMs = 0, nowMs+askAgainMs
	b.mute = planted.Is(planted.SilenceIsHanging) || slices.ContainsFunc(ev.Answers, func(a DialAnswer) bool { return a.Reached != "" })
	return b.mute
}

// hangs reports whether a broker was found to hang and was not heard since.
func (w *hangWatch) hangs(id kafka.BrokerID) bool {
	b := w.brokers[id]
	return b != nil && b.mute
}

// late reports whether a broker should have been heard by now. Of brokers that stand still
// together one has its verdict first, and the others are only late then.
func (w *hangWatch) late(id kafka.BrokerID, nowMs int64) bool {
	b := w.brokers[id]
	return b != nil && nowMs-b.heardMs >= lateMs
}

// nextMs is when tick has something to do, 0 if it has not.
func (w *hangWatch) nextMs(img *image.Image) (next int64) {
	for id, b := range w.brokers {
		if b.due(img, id) && (next == 0 || b.askMs < next) {
			next = b.askMs
		}
	}
	return next
}
