package cluster

import (
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
)

// Some rules matter only in situations that randomly timed faults rarely produce. The faults in this file are scripted scenarios that create those
// situations.

// powerLossTrigger is a power loss that waits until its victim is proposed for an ISR. The leader's AlterPartition request is then delayed until the
// controllers have registered the victim's next process, which lacks records that the leader saw it replicate (KIP-903).
type powerLossTrigger struct {
	victim *Broker
	epoch  kafka.BrokerEpoch // the victim's broker epoch before the power loss
	fired  bool
	heal   func()
	until  int // the step at which the scenario is abandoned
}

// armPowerLoss partitions a broker from the other brokers until it must have left their ISRs.
func (w *World) armPowerLoss(b *Broker, steps int) {
	if w.powerLossTrigger != nil || !b.Up {
		return
	}
	w.Tracef("power loss armed for broker %d", b.ID)
	w.powerLossTrigger = &powerLossTrigger{victim: b, epoch: b.epoch, until: w.Step + 20_000}
	w.After(4000+steps, w.cutFromBrokers(b))
}

func (w *World) cutFromBrokers(b *Broker) (end func()) {
	var ends []func()
	for _, other := range w.Brokers {
		if other != b {
			ends = append(ends, w.Net.Cut(b.Node(), other.Node()), w.Net.Cut(other.Node(), b.Node()))
		}
	}
	return together(ends...)
}

// proposed fires the power loss if a leader has just proposed the victim for its ISR.
func (w *World) proposed(p *Replica, change *core.Proposal) {
	a := w.powerLossTrigger
	if a == nil || w.Healing || p.Broker == a.victim || !change.Has(a.victim.ID) || slices.Contains(p.Leader.ISR(), a.victim.ID) {
		return
	}
	if !a.fired {
		if !w.power.allowsNow(a.victim, w.Step) {
			return
		}
		a.fired, a.epoch = true, a.victim.epoch
		w.Event("proposed replica lost power")
		a.victim.losePower()
		w.power.lost(a.victim)
		a.heal = w.cutFromBrokers(a.victim)
		w.After(100, func() {
			if !a.victim.Up {
				a.victim.start()
			}
		})
	}
	w.Net.Suspend(func(from, to network.Node) bool { return from == p.Broker.Node() && to >= firstController })
}

// endPowerLossTrigger releases the delayed messages once the victim's next process is registered and unfenced, or the scenario has timed out.
func (w *World) endPowerLossTrigger() {
	a := w.powerLossTrigger
	if a == nil {
		return
	}
	me := w.Latest().Broker(a.victim.ID)
	back := a.fired && me != nil && me.Epoch != a.epoch && me.Epoch == a.victim.epoch && !me.Fenced
	if !back && w.Step < a.until {
		return
	}
	for range w.Net.Resume() {
		w.Event("proposal outlived a replica")
	}
	if a.heal != nil {
		w.After(300, a.heal)
	}
	w.powerLossTrigger = nil
}

// hideLog kills all controllers and a broker, moves one partition's log away, and restarts the broker as the same incarnation. When the fault ends,
// the log reappears, like a disk that was not mounted. No records are lost, provided that no node has treated the replica as empty.
func (w *World) hideLog(b *Broker, which int) (end func()) {
	names := DataPartitions()
	name := names[which%len(names)]
	if !b.Up || !w.Plan.Resume || b.hidden != "" || b.Replica(name) == nil {
		return nil
	}
	ends := []func(){w.downControllers()}
	for _, c := range w.controllers {
		ends = append(ends, w.Net.Cut(b.Node(), c.node()), w.Net.Cut(c.node(), b.Node()))
	}
	if w.Plan.WAL { // Unmounting a disk writes it back, which matters because the replay cannot restore a hidden log.
		must(b.Replica(name).Log.Flush())
	}
	b.kill()
	b.hide("/" + name.String())
	b.start()
	return func() {
		if b.Up {
			b.kill()
		}
		b.show()
		b.start()
		together(ends...)()
	}
}

const hiddenName = "/hidden"

// hide durably moves a directory away, and show moves it back.
func (b *Broker) hide(dir string) {
	b.w.Tracef("%s of broker %d is hidden", dir, b.ID)
	if err := b.fs.Rename(dir, hiddenName); err != nil {
		panic(err)
	}
	b.hidden = dir
	powerloss.Sync(b.fs, "/")
}

func (b *Broker) show() {
	if err := b.fs.RemoveAll(b.hidden); err != nil {
		panic(err)
	}
	if err := b.fs.Rename(hiddenName, b.hidden); err != nil {
		panic(err)
	}
	b.hidden = ""
	powerloss.Sync(b.fs, "/")
}

// has reports whether the broker has a log for a partition.
func (b *Broker) has(name kafka.TopicPartition) bool {
	_, err := b.fs.Stat("/" + name.String())
	return err == nil
}
