package replica

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// A replica that has lost records may still be the leader, or be in the ISR or ELR. It is held offline until the image
// contains an unclean registration of this broker, which removes it from those roles. It then follows another replica,
// or is elected because no replica has more (docs/internals/design/0008-serving-without-quorum.md).

// Incarnations connects the replicas with the broker's registration.
type Incarnations interface {
	// Lost durably records a loss and makes the broker register as after an unclean shutdown, unless it already has.
	Lost(kafka.TopicPartition, storage.Loss)
	// Registered reports whether an image contains the registration that covers all losses so far.
	Registered(*image.Image) bool
	// Interim reports whether an image still has the registration of a previous process whose page cache may be lost.
	Interim(*image.Image) bool
	// MayHaveLost reports whether that process may have lost acknowledged records of a topic.
	MayHaveLost(topic string) bool
	// Unflushed durably records topics whose records the broker is going to acknowledge before they are flushed.
	Unflushed(topics []string)
}

// lossStage is the stage that a replica has reached in recovering from a loss.
type lossStage uint8

const (
	// lossReported means that the loss was found while the replica was serving, and runLosses has not recorded it yet.
	lossReported lossStage = iota
	// lossHeld means that the replica is offline until the broker's new registration is in the image.
	lossHeld
	// lossRecovering means that the replica is waiting for a leader or fetching from one. The entry is removed when the replica rejoins the ISR.
	lossRecovering
	// lossRetained means that the replica's incomplete log was renamed to a stray, which may have records that the leader lacks.
	lossRetained
)

type lostReplica struct {
	storage.Loss
	stage lossStage
	// retained is the incomplete log in stage lossRetained, until it has been compared with the log that replaced it.
	// inSync is true once that comparison is possible.
	retained *storage.StrayLog
	inSync   bool
}

// losses are the replicas that have lost records, at most one entry per hosted partition. mu is never held during a call
// that takes another lock.
type losses struct {
	wake chan struct{} // capacity 1; signals that runLosses has work

	mu       sync.Mutex
	replicas map[*Partition]lostReplica
}

func (ls *losses) get(p *Partition) (lostReplica, bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	r, ok := ls.replicas[p]
	return r, ok
}

func (ls *losses) set(p *Partition, loss storage.Loss, stage lossStage) {
	ls.put(p, lostReplica{Loss: loss, stage: stage})
}

func (ls *losses) put(p *Partition, r lostReplica) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.replicas[p] = r
	if r.stage == lossReported || r.inSync {
		loop.Wake(ls.wake)
	}
}

// takeRetained returns the incomplete log of a replica that is in sync again. It ends the loss, because the log is reported as a stray.
func (ls *losses) takeRetained(p *Partition) *storage.StrayLog {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	r := ls.replicas[p]
	if !r.inSync {
		return nil
	}
	delete(ls.replicas, p)
	return r.retained
}

func (ls *losses) remove(p *Partition) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.replicas, p)
}

func (ls *losses) all() map[*Partition]lostReplica {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return maps.Clone(ls.replicas)
}

// errHeld is the response to every request for a held replica. Clients refresh their metadata and retry.
func (p *Partition) errHeld() error {
	return errcode.New(errcode.KafkaStorageError, "the replica of %s on broker %d has lost records and is offline", p.name, p.owner.self)
}

// missing records that the broker has no log of a partition although it should have one. A nil loss does nothing.
func (p *Partition) missing(loss *storage.Loss) {
	if loss != nil {
		p.owner.incarnations.Lost(p.name, *loss)
		p.owner.losses.set(p, *loss, lossHeld)
		p.owner.dirs.Forget(p.name)
	}
}

// RegistersAfterHosting reports whether the registration of the current incarnation follows the assignment of a replica in the metadata log, or is going
// to. A broker epoch is the offset of its registration.
func (ps *Partitions) RegistersAfterHosting(tp kafka.TopicPartition) bool {
	p, im := ps.known(tp), ps.image.Load()
	return p != nil && (!ps.incarnations.Registered(im) || kafka.Offset(im.Broker(ps.self).Epoch) > p.hostedAt)
}

// Vanished takes a replica offline whose directory was removed while the broker was running (logdirs.Events.Vanished).
func (ps *Partitions) Vanished(tp kafka.TopicPartition) {
	if p := ps.getOpen(tp); p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.reportLoss("the partition directory was removed while the broker was running")
	}
}

// reportLoss stops serving a replica immediately and leaves the disk writes to runLosses. The caller must hold mu.
func (p *Partition) reportLoss(reason string) {
	if p.gone != nil {
		return
	}
	p.gone = p.errHeld()
	p.wakeAll()
	tail := &loss.Tail{Committed: p.Log().HighWatermark(), Flushed: p.Log().RecoveryPoint()}
	p.owner.losses.set(p, storage.Loss{Reason: reason, Running: true, Topic: p.topicID, Tail: tail}, lossReported)
}

// switchLog replaces the log of a running replica with one that was just opened. If the new log has lost records, the replica goes offline first, so
// that followers never receive its log start offset. The caller must hold role and mu.
func (p *Partition) switchLog(l *storage.Log) {
	if loss := l.Loss(); loss != nil {
		p.reportLoss(loss.Reason)
	}
	p.log.Store(l)
}

// checkFollower returns an error if a follower's fetch proves that this leader has lost records. The caller must hold mu.
func (p *Partition) checkFollower(id kafka.BrokerID, in *FetchPartition) error {
	if p.leader.HasLostTail(id, in.LastEpoch, in.Offset, p.Log().LogEnd()) {
		return errcode.New(errcode.NotLeaderOrFollower, "broker %d has lost unflushed records of partition %s, and waits for a new leader epoch",
			p.owner.self, p.name)
	}
	if !p.leader.ProvesLoss(id, in.LastEpoch, in.Offset, p.Log().LogEnd()) {
		return nil
	}
	p.forkedAt = new(p.leader.EpochStart())
	p.reportLoss(fmt.Sprintf("broker %d has records of leader epoch %d up to offset %d that this leader does not have", id, in.LastEpoch, in.Offset))
	return p.gone
}

// runLosses records the losses that reportLoss found and examines retained logs, until ctx is done.
func (ps *Partitions) runLosses(ctx context.Context) {
	for stopping := false; !stopping; {
		select {
		case <-ps.losses.wake:
		case <-ctx.Done(): // A pending loss must still prevent a clean shutdown marker.
			stopping = true
		}
		for p, r := range ps.losses.all() {
			if r.stage == lossReported {
				p.hold(r.Loss)
			} else if retained := ps.losses.takeRetained(p); retained != nil {
				p.setAsideUnique(retained)
			}
		}
	}
}

// hold ends the role of a replica that lost records while it was serving, and records the loss.
func (p *Partition) hold(loss storage.Loss) {
	p.end(p.errHeld())
	p.openMu.Lock()
	defer p.openMu.Unlock()
	if p.owner.known(p.name) != p {
		p.owner.losses.remove(p)
		return
	}
	p.owner.incarnations.Lost(p.name, loss)
	p.mu.Lock()
	forkedAt := p.forkedAt
	p.forkedAt = nil
	p.mu.Unlock()
	// Records that the leader appended in place of lost ones have the same epoch and offsets as the follower's, so
	// replication would never find the difference.
	if forkedAt != nil && *forkedAt < p.Log().LogEnd() {
		if err := p.Log().MarkGap(*forkedAt); err != nil {
			p.owner.logger.Error("cannot record where the log diverges", "partition", p.name, "offset", *forkedAt, "error", err)
		}
	}
	p.owner.losses.set(p, loss, lossHeld)
}

// checkHeld takes a replica that has lost records offline, or brings it back if the image allows that. The caller must hold openMu.
func (p *Partition) checkHeld(c *pendingState) {
	r, ok := p.owner.losses.get(p)
	if !ok || r.stage != lossHeld {
		return
	}
	fault := p.errHeld()
	if p.owner.incarnations.Registered(c.image) {
		fault = nil
		err := p.owner.dirs.DropVanished(p.name)
		if _, exists := p.owner.dirs.DirectoryOf(p.name); !exists {
			fault = p.replaceLog(c.assignment, err)
		}
		if p.owner.losses.set(p, r.Loss, lossRecovering); r.Suspected {
			p.owner.losses.remove(p)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone = fault
}

// replaceLog gives a partition an empty log. removed is the result of removing the previous log. On a full disk, that removal is retried, and the new
// log is offline until it has succeeded.
func (p *Partition) replaceLog(a assignment, removed error) error {
	ps, err := p.owner, removed
	if err == nil || vfs.Exhausted(err) {
		var l *storage.Log
		if l, err = ps.dirs.Create(p.name, p.topicID, p.Log().Config(), usable(a.state.Directory(ps.self))); err == nil {
			p.log.Store(l)
			ps.reportDirectory(p, a, ps.image.Load())
			return nil
		}
	}
	ps.logger.Error("cannot replace an incomplete log", "partition", p.name, "error", err)
	return errcode.KafkaStorageError.Err()
}

// releaseHeld brings the held replicas back when the broker's registration changes.
func (ps *Partitions) releaseHeld(before, im *image.Image, set *settings) {
	old, own := before.Broker(ps.self), im.Broker(ps.self)
	if old == nil || own == nil || old.IncarnationID == own.IncarnationID {
		return
	}
	ps.dropVanished()
	for _, p := range ps.Hosted() {
		// A log that is opened later must be checked against this image.
		if c := p.cold.Load(); c != nil && p.updatePending(&pendingState{c.assignment, im, set}) {
			continue
		}
		p.openMu.Lock()
		if r, ok := ps.losses.get(p); ok && r.stage == lossHeld && p.Log() != nil {
			p.openAndApply(p.pendingIn(im, set))
		}
		p.openMu.Unlock()
	}
}

// dropVanished removes the logs of all held replicas whose directories no longer exist. Leaving that to checkHeld would
// rewrite the checkpoints once per partition.
func (ps *Partitions) dropVanished() {
	var held []kafka.TopicPartition
	for p, r := range ps.losses.all() {
		if r.stage == lossHeld && p.Log() != nil && p.cold.Load() == nil {
			held = append(held, p.name)
		}
	}
	if err := ps.dirs.DropVanished(held...); err != nil {
		ps.logger.Error("cannot remove the logs whose directories no longer exist", "error", err)
	}
}

// trackLoss advances a recovering replica when the partition has a leader.
func (p *Partition) trackLoss(state *image.Partition) {
	r, ok := p.owner.losses.get(p)
	switch {
	case r.retained != nil && slices.Contains(state.ISR, p.owner.self):
		r.inSync = true
		p.owner.losses.put(p, r)
	case !ok || r.stage != lossRecovering || state.Leader == kafka.NoLeader:
	case state.Leader == p.owner.self:
		p.owner.losses.remove(p) // The metadata log or the ledger has the loss.
		p.owner.logger.Error("a replica that has lost records was elected leader; replication cannot restore records beyond its log end offset",
			"partition", p.name, "reason", r.Reason, "log_end", p.Log().LogEnd())
	case slices.Contains(state.ISR, p.owner.self):
		p.owner.losses.remove(p)
		p.owner.logger.Info("a replica that had lost records is in sync again", "partition", p.name)
	}
}

// closeGap prepares a log with a gap for its new role, and reports whether the replica can take the role. A leader serves what remains. A follower
// can only append, so it fetches the whole partition again. Its old directory is retained as a stray, because it may contain records that no other
// replica has. The caller must hold role.
func (p *Partition) closeGap(a assignment) bool {
	gap, ok := p.Log().Gap()
	var fault error
	switch {
	case !ok || a.state.Leader == kafka.NoLeader:
	case a.state.Leader == p.owner.self:
		if err := p.acceptGap(gap, a.state.LeaderEpoch); err != nil {
			fault = p.owner.failed(p, err)
		}
	default:
		p.owner.logger.Warn("retaining an incomplete log as a stray and fetching the partition again", "partition", p.name, "gap", gap)
		p.rebuild.StopMove()
		retained, err := p.owner.dirs.KeepAsStray(p.Log())
		fault = p.replaceLog(a, err)
		if r, lost := p.owner.losses.get(p); lost && fault == nil && retained != nil {
			p.owner.losses.put(p, lostReplica{Loss: r.Loss, stage: lossRetained, retained: retained})
		}
	}
	if fault != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.gone = fault
	}
	return fault == nil
}

// setAsideUnique sets aside the records that only the incomplete log has, so that the health check reports them and an operator can export them. The
// replica must be in sync, because its new log is used in place of the leader's for the comparison.
func (p *Partition) setAsideUnique(retained *storage.StrayLog) {
	err := retained.Read(func(old *storage.Log) error {
		from := old.DivergenceOffset(p.Log())
		return p.owner.truncationGuard.Preserve(old, from, core.CommitmentFrom(from, old.HighWatermark()))
	})
	if err != nil {
		p.owner.logger.Error("cannot set aside the records that only an incomplete log has; they remain in its -stray directory",
			"partition", p.name, "error", err)
	}
}

// lossProblems has the text for each stage.
var lossProblems = [...]problem.Problem{
	lossHeld: {
		Impact: "The replicas are offline until the controllers have removed this broker from the ISR and ELR.",
		Remedy: "Make sure that a controller is active and reachable. The broker then registers again automatically.",
	},
	lossRecovering: {
		Case: problem.Refetching, Impact: "The replicas are out of sync until they have fetched the records from a leader.",
		Remedy: "Check the broker's disk, and find out what removed the files.",
	},
	lossRetained: {
		Case: problem.Refetching, Impact: "The broker fetches the partitions again. The incomplete logs use disk space and may contain records that no leader has.",
		Remedy: "When the replicas are in sync, see `kvorum partitions strays list`, and delete the incomplete logs that you no longer need.",
	},
}

// LossProblems reports the replicas that have lost records, with one problem for each stage of recovery.
func (ps *Partitions) LossProblems() []problem.Problem {
	var byStage [len(lossProblems)][]*Partition
	all := ps.losses.all()
	for p, r := range all {
		stage := max(r.stage, lossHeld)
		byStage[stage] = append(byStage[stage], p)
	}
	var found []problem.Problem
	for stage, partitions := range byStage {
		if len(partitions) == 0 {
			continue
		}
		slices.SortFunc(partitions, func(a, b *Partition) int { return strings.Compare(a.name.String(), b.name.String()) })
		one, first := lossProblems[stage], partitions[0]
		one.Kind = problem.LogLost
		one.Summary = fmt.Sprintf("replicas on broker %d have lost records (%s: %s)", ps.self, first.name, all[first].Reason)
		for _, p := range partitions {
			one.Partitions = append(one.Partitions, p.name.String())
		}
		found = append(found, one)
	}
	return found
}
