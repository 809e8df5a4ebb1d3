package core

import (
	"strings"

	"kvorum/internal/kafka"
)

// simBroker is a broker's actual state: what it has fetched and what it has applied.
type simBroker struct {
	epoch   kafka.BrokerEpoch
	fetched kafka.Offset // the broker's log end offset
	applied kafka.Offset // the last offset in its metadata cache
}

// registered simulates a restart if the epoch is new. The broker keeps its log and applies it again from the start.
func (b *simBroker) registered(epoch kafka.BrokerEpoch) {
	if b.epoch != epoch {
		b.epoch, b.applied = epoch, kafka.NoOffset
	}
}

// brokerApplies makes a broker apply some of the records that it has fetched.
func (s *sim) brokerApplies() {
	b := &s.brokers[s.rnd.IntN(simBrokers)]
	if behind := b.fetched - 1 - b.applied; behind > 0 {
		b.applied += 1 + kafka.Offset(s.rnd.Int64N(int64(behind)))
	}
}

// simProbes is the simulation's record of a node's probes.
type simProbes struct {
	inFlight map[kafka.BrokerID]*simProbe
	// discardInFlight is the set of brokers whose probe result the core will ignore as too late.
	discardInFlight map[kafka.BrokerID]bool
	// answering maps each broker whose latest probe succeeded to its epoch.
	answering map[kafka.BrokerID]kafka.BrokerEpoch
}

type simProbe struct {
	Probe
	answered bool // the outcome is in the inbox
}

func newSimProbes() simProbes {
	return simProbes{map[kafka.BrokerID]*simProbe{}, map[kafka.BrokerID]bool{}, map[kafka.BrokerID]kafka.BrokerEpoch{}}
}

// answerProbe delivers the outcome of a probe to the inbox: the correct offset, a failure or, rarely, a bogus offset.
func (s *sim) answerProbe(n *simNode) {
	id := kafka.BrokerID(s.rnd.IntN(simBrokers))
	p := n.probes.inFlight[id]
	if p == nil || p.answered || s.scripted {
		return
	}
	p.answered = true
	ev := Probed{Broker: id, Epoch: p.Epoch, Leader: p.Leader, Applied: s.brokers[id].applied}
	switch {
	case s.rnd.IntN(15) == 0 && !s.healing:
		ev.Problem = "connection refused"
	case ev.Applied < 0:
		ev.Problem = "no metadata applied"
	case s.rnd.IntN(6) == 0 && !s.healing:
		ev.Applied = n.core.end() + 1_000_000
	}
	n.inbox = append(n.inbox, ev)
}

// checkProbes tracks which brokers respond, as far as the core can know, and checks that no broker is probed concurrently or unnecessarily.
func (s *sim) checkProbes(n *simNode, ev Event, before role, out Effects) {
	k := &n.probes
	if ev, ok := ev.(Probed); ok && before == active && ev.Leader == n.core.epoch && !k.discardInFlight[ev.Broker] {
		switch b := n.core.committed().Broker(ev.Broker); {
		case b == nil || b.Epoch != ev.Epoch:
		case ev.Problem != "":
			s.totals.Unanswered++
			delete(k.answering, ev.Broker)
		case ev.Applied < n.core.end():
			s.totals.Answered++
			k.answering[ev.Broker] = ev.Epoch
		}
	}
	if ev, ok := ev.(Probed); ok && ev.Leader == n.core.epoch {
		delete(k.discardInFlight, ev.Broker)
		if p := k.inFlight[ev.Broker]; p != nil && p.Epoch == ev.Epoch {
			delete(k.inFlight, ev.Broker)
		}
	}
	for _, note := range out.Notes {
		if strings.Contains(note.Text, "stays behind") {
			id := kafka.BrokerID(note.Text[len("broker ")] - '0')
			delete(k.answering, id)
			if _, ok := k.inFlight[id]; ok {
				k.discardInFlight[id] = true
			}
		}
	}
	for id := range k.answering {
		if b := n.core.committed().Broker(id); b == nil || b.Epoch != k.answering[id] {
			delete(k.answering, id)
		}
	}
	for _, p := range out.Probes {
		if n.core.role != active {
			violated("node %d sent a probe while not active", n.id)
		}
		if other, ok := k.inFlight[p.Broker]; ok && other.Epoch == p.Epoch {
			violated("node %d has two probes in flight for broker %d", n.id, p.Broker)
		}
		if k.answering[p.Broker] == p.Epoch && n.core.parked.len() == 0 {
			violated("node %d probed broker %d although no reply is waiting", n.id, p.Broker)
		}
		k.inFlight[p.Broker] = &simProbe{Probe: p}
	}
}
