package sim

import (
	"fmt"

	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
)

const sharerCount = 3

// sharer is a member of the share group. It has one request at a time, and holds what it was given until it has said
// what has become of that, or has forgotten it.
type sharer struct {
	id      core.MemberID
	waiting waiting
	from    kafka.TopicPartition
	held    []core.Delivery
	givenIn kafka.LeaderEpoch // the epoch of the leader that delivered held
}

func (s *shares) bear() *sharer {
	s.born++
	return &sharer{id: core.MemberID(fmt.Sprintf("sharer-%d", s.born))}
}

// leave lets a member go. The brokers that can be heard see its connections end.
func (s *shares) leave(w *World, i int) {
	for _, b := range w.brokers {
		for _, p := range b.shared {
			if p.core != nil {
				p.core.Release(s.rules, s.members[i].id)
			}
		}
	}
	s.members[i] = s.bear()
}

// chore has the member fetch records, or say what has become of those that it has.
func (m *sharer) chore(w *World) {
	s := w.shares
	switch {
	case m.waiting.busy(w.now):
	case !w.healing && s.rnd.IntN(300) == 0:
		w.event("sharer gone")
		for i := range s.members {
			if s.members[i] == m {
				s.leave(w, i)
			}
		}
	case !w.healing && s.rnd.IntN(100) == 0:
		m.held = nil // until their locks have expired
	case len(m.held) > 0:
		m.acknowledge(w)
	default:
		m.fetch(w)
	}
}

// ask sends a request to whoever leads the partition; do is called there, and tells the member.
func (m *sharer) ask(w *World, do func(to *broker, tell func(told func()))) {
	leader, _ := w.leaderBy(w.brokers[w.shares.rnd.IntN(brokerCount)], m.from)
	if leader == kafka.NoLeader {
		return
	}
	to, call := w.brokers[leader], m.waiting.begin(w.now)
	w.send(outside, to.node(), func() {
		life := to.lives
		do(to, func(told func()) {
			if to.lives != life {
				return
			}
			w.send(to.node(), outside, func() {
				if m.waiting.done(call) {
					told()
				}
			})
		})
	})
}

func (m *sharer) fetch(w *World) {
	names := sharedNames()
	m.from = names[w.shares.rnd.IntN(len(names))]
	m.ask(w, func(to *broker, tell func(func())) {
		p := to.sharedBy(m.from)
		if p == nil || p.core == nil {
			tell(func() {})
			return
		}
		p.retire = false
		given := p.give(m.id, 1+w.shares.rnd.Int64N(20))
		w.shares.given(p, given)
		tell(func() { m.held, m.givenIn = given, p.epoch })
	})
}

// acknowledge says what has become of the records that it holds, or of the first ones.
func (m *sharer) acknowledge(w *World) {
	some, givenIn := m.held, m.givenIn
	if w.shares.rnd.IntN(4) == 0 {
		some = some[:1]
	}
	said := make([]core.Acknowledgement, len(some))
	for i, d := range some {
		said[i] = core.Acknowledgement{Range: d.Range, Verdicts: m.verdicts(w, d.Range)}
	}
	m.ask(w, func(to *broker, tell func(func())) {
		p := to.findShared(m.from)
		if p == nil || p.core == nil {
			tell(m.drop)
			return
		}
		ticket, err := p.core.Acknowledge(w.now, w.shares.rules, m.id, said)
		if err != nil {
			w.event("sharer came too late")
			tell(m.drop)
			return
		}
		answered := func(err error) {
			if err == nil {
				p.fates.confirmed(p.epoch, givenIn, some, said)
				w.event("shared records acknowledged")
			}
			tell(func() { m.told(said, err) })
		}
		p.fates.said(said)
		if ticket == 0 {
			answered(nil)
			return
		}
		p.waiting[ticket] = append(p.waiting[ticket], answered)
	})
}

func (m *sharer) drop() { m.held = nil }

// told takes the answer. What was renewed it has still.
func (m *sharer) told(said []core.Acknowledgement, err error) {
	if len(m.held) == 0 {
		return // it has forgotten them meanwhile
	}
	var left []core.Delivery
	for i, a := range said {
		if err == nil && a.Verdicts[0] == core.Renew {
			left = append(left, m.held[i])
		}
	}
	m.held = append(left, m.held[len(said):]...)
}

// verdicts are one for all or one for each; renewals are for all.
func (m *sharer) verdicts(w *World, r core.Range) []core.Verdict {
	rnd := w.shares.rnd
	draw := func() core.Verdict {
		switch n := rnd.IntN(100); {
		case w.healing || n < 80:
			return core.Accept
		case n < 95:
			return core.Release
		default:
			return core.Reject
		}
	}
	switch rnd.IntN(8) {
	case 0:
		if !w.healing {
			return []core.Verdict{core.Renew}
		}
	case 1, 2:
		all := make([]core.Verdict, r.Last-r.First+1)
		for i := range all {
			all[i] = draw()
		}
		return all
	}
	return []core.Verdict{draw()}
}

// verdictOn is what an acknowledgement says of an offset.
func verdictOn(a core.Acknowledgement, at kafka.Offset) core.Verdict {
	if len(a.Verdicts) == 1 {
		return a.Verdicts[0]
	}
	return a.Verdicts[at-a.First]
}

// said notes what a leader was told.
func (f *fates) said(all []core.Acknowledgement) {
	for _, a := range all {
		f.each(a.Range, func(at kafka.Offset, o *fate) {
			verdict := verdictOn(a, at)
			o.accepted, o.rejected = o.accepted || verdict == core.Accept, o.rejected || verdict == core.Reject
		})
	}
}

// confirmed notes that a leader has told the member of some records that what it has said of them is stored.
func (f *fates) confirmed(by, givenIn kafka.LeaderEpoch, of []core.Delivery, all []core.Acknowledgement) {
	for i, a := range all {
		f.each(a.Range, func(at kafka.Offset, o *fate) {
			switch verdictOn(a, at) {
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
