package cluster

import (
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage/setaside"
	"kvorum/integration/sim/internal/history"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// This file is the oracle for faults that destroy data. After such a fault, it reads the segment files of every disk. Committed records that no disk
// holds count as lost. All others stay committed, so the usual invariants require every later leader to have them. A record that survives only as a
// set-aside copy counts as lost.

// markLostOnAllDisks shortens each committed log to the longest prefix that one of the brokers has on its disk.
func (w *World) markLostOnAllDisks(brokers []*Broker) {
	lost := false
	for _, name := range DataPartitions() {
		known, held := w.Committed(name), w.recoverablePrefix(name, brokers)
		if held < len(known.Batches) {
			w.Tracef("%s is lost from offset %d to %d", name, known.Batches[held].Base, known.End)
			known.MarkLost(held)
			lost = true
		}
	}
	if lost {
		w.Event("records lost on every disk")
		w.workloads.RecordsLost()
		for _, b := range w.Brokers {
			b.backup = nil // it may hold lost records, and either of two acknowledged histories is allowed to win
		}
	}
}

// recoverablePrefix returns how many committed batches of a partition an election must preserve. If the logs have forked and only replicas that were out
// of sync hold the committed branch, a branch with a later epoch can win (docs/reference/guarantees.md).
func (w *World) recoverablePrefix(name kafka.TopicPartition, brokers []*Broker) (held int) {
	known := w.Committed(name).Batches
	// A broker that has not deleted a removed replica yet cannot be elected.
	assigned := PartitionIn(w.Latest(), name).Replicas
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b *Broker) bool { return !slices.Contains(assigned, b.ID) })
	stored, matching := make([][]history.Batch, len(brokers)), make([]int, len(brokers))
	for i, b := range brokers {
		stored[i] = storedBatches(b.fs, "/"+name.String())
		for n := &matching[i]; *n < min(len(stored[i]), len(known)) && stored[i][*n] == known[*n]; {
			*n++
		}
	}
	for i, b := range brokers {
		n := matching[i]
		for j, fork := range matching {
			if fork < min(n, len(stored[j])) && stored[j][fork].Epoch > stored[i][len(stored[i])-1].Epoch && !w.electable(name, b.ID) {
				n = fork
			}
		}
		held = max(held, n)
	}
	return held
}

// electable reports whether a replica is in the latest ISR or ELR.
func (w *World) electable(name kafka.TopicPartition, id kafka.BrokerID) bool {
	state := PartitionIn(w.Latest(), name)
	return slices.Contains(state.ISR, id) || slices.Contains(state.ELR, id)
}

// storedBatches reads the valid batches at the start of a partition directory, without the product's recovery code.
func storedBatches(fs vfs.FS, dir string) (stored []history.Batch) {
	files, _ := fs.List(dir) // a missing directory holds nothing
	slices.Sort(files)
	for _, file := range files {
		if len(file) != len("00000000000000000000.log") || file[20:] != ".log" {
			continue
		}
		for v, err := range batch.All(powerloss.Contents(fs, fs.PathJoin(dir, file))) {
			if err != nil || v.CheckCRC() != nil {
				return stored
			}
			stored = append(stored, history.BatchOf(v))
		}
	}
	return stored
}

// OnAbandonedBranch reports whether a replica leads an epoch from before the operator gave it up. Such a leader has
// restarted from its own metadata and not reached a controller yet. It serves the records whose loss the operator has
// accepted, so neither the clients nor the oracle read from it. It must still set those records aside later.
func (p *Replica) OnAbandonedBranch() bool { return p.Epoch < p.w.oracle.givenUpIn[p.Name] }

// markLostBelow records the batches that a leader on an abandoned branch commits by itself.
func (p *Replica) markLostBelow(hw kafka.Offset) {
	known := p.w.Committed(p.Name)
	for _, e := range storedBatches(p.Broker.fs, "/"+p.Name.String()) {
		if e.End <= hw && !known.EverCommitted(e) {
			known.AddLost(e)
		}
	}
}

// setAside copies the records that a truncation removes, as the follower core has decided. It checks that every record that was ever committed can be
// read from the copy, and that no other records raise an alarm.
func (p *Replica) setAside(d core.LogChange) {
	w, known := p.w, p.w.Committed(p.Name)
	from := max(d.To, p.Log.LogStart())
	if from >= p.Log.LogEnd() {
		return
	}
	var copied []history.Batch
	if d.Discards != core.Uncommitted {
		copied = p.copyTail(d)
		w.Event("truncated records set aside")
	}
	committed := false
	for _, e := range storedBatches(p.Broker.fs, "/"+p.Name.String()) {
		if e.End <= from || !known.EverCommitted(e) {
			continue
		}
		if committed = true; !slices.Contains(copied, e) {
			w.Failf("CommittedRecordsAreSetAside", "broker %d deleted %v of %s, which was committed", p.Broker.ID, e, p.Name)
		}
	}
	if committed {
		w.Event("committed records set aside")
	} else if d.Discards == core.Committed && from == d.To && len(copied) > 0 { // Otherwise the committed records had been deleted, or nothing is reported.
		w.Failf("NoFalseAlarm", "broker %d reports the records of %s from offset %d as committed, with high watermark %d",
			p.Broker.ID, p.Name, d.To, p.Log.HighWatermark())
	}
}

// copyTail sets the records aside and returns the part of the copy that would survive a power loss.
func (p *Replica) copyTail(d core.LogChange) (copied []history.Batch) {
	tail, err := p.Log.Tail(d.To)
	must(err)
	added, err := setaside.NewStore(p.Broker.fs).Add(tail, d.Discards == core.Committed, p.Broker.WallClock())
	must(err)
	durable := setaside.NewStore(p.Broker.fs.CrashClone(vfs.CrashCloneCfg{}))
	must(durable.Load("/"))
	found, ok := durable.Find(added.ID)
	if !ok {
		return nil
	}
	data, err := durable.Read(found, 0, found.Bytes)
	must(err)
	for v, err := range batch.All(data) {
		must(err)
		copied = append(copied, history.BatchOf(v))
	}
	return copied
}

// checkNoLossProven checks the leader's second line of defense. In the simulator, a broker detects every loss when it starts, so a fetch must never
// appear to prove one.
func (p *Replica) checkNoLossProven(follower kafka.BrokerID, fetchReq core.FetchRequest) {
	if p.Leader.ProvesLoss(follower, fetchReq.LastEpoch, fetchReq.Offset, p.Log.LogEnd()) {
		p.w.Failf("NoFalseAlarm", "broker %d concludes from fetch %+v of broker %d that it has lost records of %s", p.Broker.ID, fetchReq, follower, p.Name)
	}
}
