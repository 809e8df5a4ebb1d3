package sim

import (
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// This file is the oracle for faults that destroy data. After such a fault, it reads the segment files of every disk. Committed records that no disk
// holds count as lost. All others stay committed, so the usual invariants require every later leader to have them. A record that survives only as a
// set-aside copy counts as lost.

// markLostOnAllDisks shortens each committed log to the longest prefix that one of the brokers has on its disk.
func (w *World) markLostOnAllDisks(brokers []*broker) {
	lost := false
	for _, name := range names() {
		known, held := w.oracle.logs[name], w.recoverablePrefix(name, brokers)
		if held < len(known.batches) {
			w.tracef("%s is lost from offset %d to %d", name, known.batches[held].base, known.end)
			known.markLost(held)
			lost = true
		}
	}
	if lost {
		w.event("records lost on every disk")
		w.restartClients()
		for _, b := range w.brokers {
			b.backup = nil // it may hold lost records, and either of two acknowledged histories is allowed to win
		}
	}
}

// recoverablePrefix returns how many committed batches of a partition an election must preserve. If the logs have forked and only replicas that were out
// of sync hold the committed branch, a branch with a later epoch can win (docs/reference/guarantees.md).
func (w *World) recoverablePrefix(name kafka.TopicPartition, brokers []*broker) (held int) {
	known := w.oracle.logs[name].batches
	stored, matching := make([][]entry, len(brokers)), make([]int, len(brokers))
	for i, b := range brokers {
		stored[i] = storedBatches(b.fs, "/"+name.String())
		for n := &matching[i]; *n < min(len(stored[i]), len(known)) && stored[i][*n] == known[*n]; {
			*n++
		}
	}
	for i, b := range brokers {
		n := matching[i]
		for j, fork := range matching {
			if fork < min(n, len(stored[j])) && stored[j][fork].epoch > stored[i][len(stored[i])-1].epoch && !w.electable(name, b.id) {
				n = fork
			}
		}
		held = max(held, n)
	}
	return held
}

// electable reports whether a replica is in the latest ISR or ELR.
func (w *World) electable(name kafka.TopicPartition, id kafka.BrokerID) bool {
	state := partitionIn(w.oracle.latest, name)
	return slices.Contains(state.ISR, id) || slices.Contains(state.ELR, id)
}

// storedBatches reads the valid batches at the start of a partition directory, without the product's recovery code.
func storedBatches(fs vfs.FS, dir string) (stored []entry) {
	files, _ := fs.List(dir) // a missing directory holds nothing
	slices.Sort(files)
	for _, file := range files {
		if len(file) != len("00000000000000000000.log") || file[20:] != ".log" {
			continue
		}
		for v, err := range batch.All(contents(fs, fs.PathJoin(dir, file))) {
			if err != nil || v.CheckCRC() != nil {
				return stored
			}
			stored = append(stored, entryOf(v))
		}
	}
	return stored
}

// markLost drops the committed batches from an index on.
func (l *committedLog) markLost(from int) {
	for _, e := range l.batches[from:] {
		l.next[e.producer] -= int32(e.end - e.base)
	}
	l.lostBatches = append(l.lostBatches, l.batches[from:]...)
	l.end, l.batches = l.batches[from].base, l.batches[:from]
}

// onAbandonedBranch reports whether a replica leads an epoch from before the operator gave it up. Such a leader has
// restarted from its own metadata and not reached a controller yet. It serves the records whose loss the operator has
// accepted, so neither the clients nor the oracle read from it. It must still set those records aside later.
func (p *partition) onAbandonedBranch() bool { return p.epoch < p.b.w.oracle.logs[p.name].givenUpIn }

// markLostBelow records the batches that a leader on an abandoned branch commits by itself.
func (p *partition) markLostBelow(hw kafka.Offset) {
	known := p.b.w.oracle.logs[p.name]
	for _, e := range storedBatches(p.b.fs, "/"+p.name.String()) {
		if e.end <= hw && !known.has(e) && !slices.Contains(known.lostBatches, e) {
			known.lostBatches = append(known.lostBatches, e)
		}
	}
}

// restartClients replaces the clients, whose sequence numbers and positions may refer to lost records.
func (w *World) restartClients() {
	for i, old := range w.producers {
		for _, l := range old.perPartition {
			l.waiting = waiting{}
		}
		w.producers[i] = newClient(old.id + producerCount)
	}
	for i := range w.consumers {
		w.consumers[i] = newConsumer()
	}
}

// setAside copies the records that a truncation removes, as the follower core has decided. It checks that every record that was ever committed can be
// read from the copy, and that no other records raise an alarm.
func (p *partition) setAside(d core.LogChange) {
	w, known := p.b.w, p.b.w.oracle.logs[p.name]
	if d.To >= p.log.LogEnd() {
		return
	}
	var copied []entry
	if d.Discards != core.Uncommitted {
		copied = p.copyTail(d)
		w.event("truncated records set aside")
	}
	// A replica outside the ISR cannot know that a later leader than its own has committed the tail without it (docs/reference/guarantees.md).
	unaware := p.deposed() && !w.electable(p.name, p.b.id) && d.To >= p.log.HighWatermark()
	committed := false
	for _, e := range storedBatches(p.b.fs, "/"+p.name.String()) {
		if e.base < d.To || !known.has(e) && !slices.Contains(known.lostBatches, e) {
			continue
		}
		if committed = true; !slices.Contains(copied, e) && !(unaware && known.has(e)) {
			w.fail("CommittedRecordsAreSetAside", "broker %d deleted %v of %s, which was committed", p.b.id, e, p.name)
		}
	}
	if committed {
		w.event("committed records set aside")
	} else if d.Discards == core.Committed {
		w.fail("NoFalseAlarm", "broker %d reports the records of %s from offset %d as committed, with high watermark %d",
			p.b.id, p.name, d.To, p.log.HighWatermark())
	}
}

// copyTail sets the records aside and returns the part of the copy that would survive a power loss.
func (p *partition) copyTail(d core.LogChange) (copied []entry) {
	tail, err := p.log.Tail(d.To)
	must(err)
	added, err := storage.NewSetAsideStore(p.b.fs).Add(tail, d.Discards == core.Committed, p.b.wallClock())
	must(err)
	durable := storage.NewSetAsideStore(p.b.fs.CrashClone(vfs.CrashCloneCfg{}))
	must(durable.Load("/"))
	found, ok := durable.Find(added.ID)
	if !ok {
		return nil
	}
	data, err := durable.Read(found, 0, found.Bytes)
	must(err)
	for v, err := range batch.All(data) {
		must(err)
		copied = append(copied, entryOf(v))
	}
	return copied
}

// checkNoLossProven checks the leader's second line of defense. In the simulator, a broker detects every loss when it starts, so a fetch must never
// appear to prove one.
func (p *partition) checkNoLossProven(follower kafka.BrokerID, fetchReq core.FetchRequest) {
	if p.leader.ProvesLoss(follower, fetchReq.LastEpoch, fetchReq.Offset, p.log.LogEnd()) {
		p.b.w.fail("NoFalseAlarm", "broker %d concludes from fetch %+v of broker %d that it has lost records of %s", p.b.id, fetchReq, follower, p.name)
	}
}
