package shares

import (
	"fmt"

	"kvorum/broker/share/core"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
)

const shareConsumerCount = 3

// shareConsumer is a member of the share group. It has one outstanding request at a time and holds its acquired records until it acknowledges or
// forgets them.
type shareConsumer struct {
	id      core.MemberID
	waiting network.Call
	from    kafka.TopicPartition
	held    []core.Delivery
	givenIn kafka.LeaderEpoch // the epoch of the leader that delivered held
}

func (w *Workload) newMember() *shareConsumer {
	w.created++
	return &shareConsumer{id: core.MemberID(fmt.Sprintf("sharer-%d", w.created))}
}

// leave replaces a member with a new one. The brokers see the old member's connections close and release its records.
func (w *Workload) leave(i int) {
	for _, b := range w.brokers {
		for _, p := range b.shared {
			if p.core != nil {
				p.core.Release(w.rules, w.members[i].id)
			}
		}
	}
	w.members[i] = w.newMember()
}

// act makes the member fetch records or acknowledge the records that it holds.
func (m *shareConsumer) act(w *Workload) {
	switch {
	case m.waiting.Busy(w.Now):
	case !w.Healing && w.rnd.IntN(300) == 0:
		w.Event("share consumer left")
		for i := range w.members {
			if w.members[i] == m {
				w.leave(i)
			}
		}
	case !w.Healing && w.rnd.IntN(100) == 0:
		m.held = nil // the records stay acquired until their locks expire
	case len(m.held) > 0:
		m.acknowledge(w)
	default:
		m.fetch(w)
	}
}

// request sends a request to the partition's leader. do runs on the leader and sends the response.
func (m *shareConsumer) request(w *Workload, do func(to *broker, respond func(deliver func()))) {
	leader, _ := w.brokers[w.rnd.IntN(len(w.Brokers))].LeaderOf(m.from)
	if leader == kafka.NoLeader {
		return
	}
	to, call := w.brokers[leader], m.waiting.Begin(w.Now)
	w.Net.Send(network.Client, to.Node(), func() {
		instance := to.Starts
		do(to, func(deliver func()) {
			if to.Starts != instance {
				return
			}
			w.Net.Send(to.Node(), network.Client, func() {
				if m.waiting.Done(call) {
					deliver()
				}
			})
		})
	})
}

func (m *shareConsumer) fetch(w *Workload) {
	names := sharedNames()
	m.from = names[w.rnd.IntN(len(names))]
	m.request(w, func(to *broker, respond func(func())) {
		p := to.sharedBy(m.from)
		if p == nil || p.core == nil {
			respond(func() {})
			return
		}
		p.retire = false
		given := p.acquire(m.id, 1+w.rnd.Int64N(20))
		w.checkDelivered(p, given)
		respond(func() { m.held, m.givenIn = given, p.epoch })
	})
}

// acknowledge acknowledges all records that the member holds, or only the first range.
func (m *shareConsumer) acknowledge(w *Workload) {
	some, givenIn := m.held, m.givenIn
	if w.rnd.IntN(4) == 0 {
		some = some[:1]
	}
	acks := make([]core.Acknowledgement, len(some))
	for i, d := range some {
		acks[i] = core.Acknowledgement{Range: d.Range, Types: m.ackTypes(w, d.Range)}
	}
	m.request(w, func(to *broker, respond func(func())) {
		p := to.findShared(m.from)
		if p == nil || p.core == nil {
			respond(m.drop)
			return
		}
		ticket, err := p.core.Acknowledge(w.Now, w.rules, m.id, acks)
		if err != nil {
			w.Event("share acknowledgement rejected")
			respond(m.drop)
			return
		}
		answered := func(err error) {
			if err == nil {
				p.shareModel.confirmed(p.epoch, givenIn, some, acks)
				w.Event("share records acknowledged")
			}
			respond(func() { m.onAckResponse(acks, err) })
		}
		p.shareModel.recordAcks(acks)
		if ticket == 0 {
			answered(nil)
			return
		}
		p.waiting[ticket] = append(p.waiting[ticket], answered)
	})
}

func (m *shareConsumer) drop() { m.held = nil }

// onAckResponse handles the response to an acknowledgement. The member keeps the records that it renewed.
func (m *shareConsumer) onAckResponse(acks []core.Acknowledgement, err error) {
	if len(m.held) == 0 {
		return // the member has forgotten the records in the meantime
	}
	var left []core.Delivery
	for i, a := range acks {
		if err == nil && a.Types[0] == core.Renew {
			left = append(left, m.held[i])
		}
	}
	m.held = append(left, m.held[len(acks):]...)
}

// ackTypes returns either one type for the whole range or one type per offset. A renewal always covers the whole range.
func (m *shareConsumer) ackTypes(w *Workload, r core.Range) []core.AckType {
	rnd := w.rnd
	draw := func() core.AckType {
		switch n := rnd.IntN(100); {
		case w.Healing || n < 80:
			return core.Accept
		case n < 95:
			return core.Release
		default:
			return core.Reject
		}
	}
	switch rnd.IntN(8) {
	case 0:
		if !w.Healing {
			return []core.AckType{core.Renew}
		}
	case 1, 2:
		all := make([]core.AckType, r.Last-r.First+1)
		for i := range all {
			all[i] = draw()
		}
		return all
	}
	return []core.AckType{draw()}
}

// ackTypeAt returns an acknowledgement's type for an offset.
func ackTypeAt(a core.Acknowledgement, at kafka.Offset) core.AckType {
	if len(a.Types) == 1 {
		return a.Types[0]
	}
	return a.Types[at-a.First]
}

// recordAcks records the acknowledgements that a leader accepted.
func (f *shareModel) recordAcks(all []core.Acknowledgement) {
	for _, a := range all {
		f.each(a.Range, func(at kafka.Offset, o *recordModel) {
			verdict := ackTypeAt(a, at)
			o.accepted, o.rejected = o.accepted || verdict == core.Accept, o.rejected || verdict == core.Reject
		})
	}
}

// confirmed records that a leader has confirmed to a member that its acknowledgements are stored.
func (f *shareModel) confirmed(by, givenIn kafka.LeaderEpoch, of []core.Delivery, all []core.Acknowledgement) {
	for i, a := range all {
		f.each(a.Range, func(at kafka.Offset, o *recordModel) {
			switch ackTypeAt(a, at) {
			case core.Accept, core.Reject:
				o.done = min(o.done, by)
			case core.Release:
				// A delivery count that came from a deposed leader says nothing about the count that this leader has stored.
				if n := of[i].Count; n > o.counted && givenIn == by {
					o.counted, o.countedIn = n, by
				}
			}
		})
	}
}
