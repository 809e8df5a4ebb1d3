package sim

import (
	"math"
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
)

// Some rules matter only in situations that randomly timed faults rarely produce. The faults in this file are scripted scenarios that create those
// situations.

// powerLossTrigger is a power loss that waits until its victim is proposed for an ISR. The leader's AlterPartition request is then delayed until the
// controllers have registered the victim's next process, which lacks records that the leader saw it replicate (KIP-903).
type powerLossTrigger struct {
	victim *broker
	epoch  kafka.BrokerEpoch // the victim's broker epoch before the power loss
	fired  bool
	heal   func()
	until  int // the step at which the scenario is abandoned
}

// held is the arrival step of the messages that a powerLossTrigger delays.
const held = math.MaxInt

// armPowerLoss partitions a broker from the other brokers until it must have left their ISRs.
func (w *World) armPowerLoss(b *broker, steps int) {
	if w.powerLossTrigger != nil || !b.up {
		return
	}
	w.tracef("power loss armed for broker %d", b.id)
	w.powerLossTrigger = &powerLossTrigger{victim: b, epoch: b.epoch, until: w.step + 20_000}
	w.open = append(w.open, undo{w.step + 4000 + steps, w.cutFromBrokers(b)})
}

func (w *World) cutFromBrokers(b *broker) (end func()) {
	var ends []func()
	for _, other := range w.brokers {
		if other != b {
			ends = append(ends, w.cutLink(b.node(), other.node()), w.cutLink(other.node(), b.node()))
		}
	}
	return together(ends...)
}

// proposed fires the power loss if a leader has just proposed the victim for its ISR.
func (w *World) proposed(p *partition, change *core.Proposal) {
	a := w.powerLossTrigger
	if a == nil || w.healing || p.b == a.victim || !change.Has(a.victim.id) || slices.Contains(p.leader.ISR(), a.victim.id) {
		return
	}
	if !a.fired {
		if !w.power.allowsNow(a.victim, w.step) {
			return
		}
		a.fired, a.epoch = true, a.victim.epoch
		w.event("proposed replica lost power")
		a.victim.losePower()
		w.power.lost(a.victim)
		a.heal = w.cutFromBrokers(a.victim)
		w.open = append(w.open, undo{w.step + 100, func() {
			if !a.victim.up {
				a.victim.start()
			}
		}})
	}
	for i := range w.network.messages {
		if m := &w.network.messages[i]; m.from == p.b.node() && m.to >= firstController {
			m.after = held
		}
	}
}

// endPowerLossTrigger releases the delayed messages once the victim's next process is registered and unfenced, or the scenario has timed out.
func (w *World) endPowerLossTrigger() {
	a := w.powerLossTrigger
	if a == nil {
		return
	}
	me := w.oracle.latest.Broker(a.victim.id)
	back := a.fired && me != nil && me.Epoch != a.epoch && me.Epoch == a.victim.epoch && !me.Fenced
	if !back && w.step < a.until {
		return
	}
	for i := range w.network.messages {
		if m := &w.network.messages[i]; m.after == held {
			m.after = 0
			w.event("proposal outlived a replica")
		}
	}
	if a.heal != nil {
		w.open = append(w.open, undo{w.step + 300, a.heal})
	}
	w.powerLossTrigger = nil
}

// hideLog kills all controllers and a broker, moves one partition's log away, and restarts the broker as the same incarnation. When the fault ends,
// the log reappears, like a disk that was not mounted. No records are lost, provided that no node has treated the replica as empty.
func (w *World) hideLog(b *broker, which int) (end func()) {
	names := names()
	name := names[which%len(names)]
	if !b.up || !w.plan.Resume || b.hidden != "" || b.partition(name) == nil {
		return nil
	}
	ends := []func(){w.downControllers()}
	for _, c := range w.controllers {
		ends = append(ends, w.cutLink(b.node(), c.node()), w.cutLink(c.node(), b.node()))
	}
	b.kill()
	b.hide("/" + name.String())
	b.start()
	return func() {
		if b.up {
			b.kill()
		}
		b.show()
		b.start()
		together(ends...)()
	}
}

const hiddenName = "/hidden"

// hide durably moves a directory away, and show moves it back.
func (b *broker) hide(dir string) {
	b.w.tracef("%s of broker %d is hidden", dir, b.id)
	if err := b.fs.Rename(dir, hiddenName); err != nil {
		panic(err)
	}
	b.hidden = dir
	syncPath(b.fs, "/")
}

func (b *broker) show() {
	if err := b.fs.RemoveAll(b.hidden); err != nil {
		panic(err)
	}
	if err := b.fs.Rename(hiddenName, b.hidden); err != nil {
		panic(err)
	}
	b.hidden = ""
	syncPath(b.fs, "/")
}

// has reports whether the broker has a log for a partition.
func (b *broker) has(name kafka.TopicPartition) bool {
	_, err := b.fs.Stat("/" + name.String())
	return err == nil
}
