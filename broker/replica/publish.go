package replica

import (
	"errors"
	"slices"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// assignment is a partition of which this broker has a replica.
type assignment struct {
	topic *image.Topic
	id    kafka.PartitionID
	state *image.Partition
}

func (a assignment) name() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: a.topic.Name, Partition: a.id}
}

// assignmentIn returns the partition as an image describes it. The state is nil if the image lacks the partition.
func (p *Partition) assignmentIn(im *image.Image) assignment {
	return assignment{im.Topic(p.topicID), p.name.Partition, im.Partition(p.topicID, p.name.Partition)}
}

// Publish applies a metadata image to the replicas (ReplicaManager.applyDelta in Apache Kafka). It removes deleted and reassigned replicas, creates
// logs for new ones, and makes each a leader or a follower. On return, every partition that this broker leads accepts records. A log that is already
// on disk is opened on first use (see pendingState). Unchanged partitions keep serving during the call.
//
// The first call compares the names of all logs on disk with the image. A log whose topic is unknown, or that is not assigned to this broker, is
// renamed to a stray. A log that turns out to belong to an earlier topic of the same name becomes a stray when it is opened. The image must therefore
// have been confirmed by a live quorum. For unconfirmed images, see MarkUnconfirmed.
//
// The logs of deleted topics may be retained for a while, and are restored if the same topic reappears.
func (ps *Partitions) Publish(c *image.Changes, im *image.Image) {
	ps.publish(c, im, func(gone []removedLog) error {
		var deleted, strays []kafka.TopicPartition
		var kept []logdirs.RetainedLog
		for _, g := range gone {
			switch {
			case g.needed, ps.dirs.HoldsOtherTopic(g.TopicPartition, g.topicID): // The record says nothing about another topic's log.
				strays = append(strays, g.TopicPartition)
			case g.kept != nil:
				kept = append(kept, *g.kept)
			default:
				deleted = append(deleted, g.TopicPartition)
			}
		}
		return errors.Join(ps.dirs.Stray(strays...), ps.dirs.Delete(deleted...), ps.dirs.DeleteAndRetain(ps.restoreWindow().Milliseconds(), kept...))
	})
}

// PublishSnapshot is like Publish, for an image that was loaded from a snapshot. A snapshot does not show why a partition is missing. The partition
// may have been deleted or reassigned while this broker was disconnected, or the controllers may have lost the records that created it. Its log may
// be the only copy, so it becomes a stray, like a log that is missing from the first image.
func (ps *Partitions) PublishSnapshot(c *image.Changes, im *image.Image) {
	ps.publish(c, im, func(gone []removedLog) error {
		var aside []kafka.TopicPartition
		for _, g := range gone {
			aside = append(aside, g.TopicPartition)
		}
		return ps.dirs.Stray(aside...)
	})
}

// removedLog is a log that a new image no longer assigns to this broker. kept is set if its topic was deleted and the log must be retained for a while.
type removedLog struct {
	kafka.TopicPartition
	topicID kafka.TopicID
	kept    *logdirs.RetainedLog
	// needed is true if the partition's remaining replicas may lack some of the log's records.
	needed bool
}

// publish applies an image. It calls removeLogs with the logs that the image no longer assigns to this broker.
func (ps *Partitions) publish(c *image.Changes, im *image.Image, removeLogs func([]removedLog) error) {
	defer ps.lease.update(func() { ps.lease.core.RecordApplied(im.At().Offset + 1) })
	set := ps.newSettings(im)
	ps.recordUnflushed(c, set)
	before := ps.image.Swap(im)
	if !ps.straysScanned && !ps.unconfirmed.Load() {
		ps.straysScanned = true
		ps.setStraysAside(im)
	}
	var changed []assignment
	var gone []removedLog
	for t := range c.Topics() {
		for p := range t.Partitions() {
			switch {
			case t.New != nil && hosts(p.New, ps.self):
				a := assignment{t.New, p.ID, p.New}
				if ps.replacesOffline(a, p.Old) && ps.remove(a.name(), t.New.ID, false) {
					gone = append(gone, removedLog{TopicPartition: a.name(), topicID: t.New.ID, needed: true})
				}
				changed = append(changed, a)
			case hosts(p.Old, ps.self):
				g := removedLog{TopicPartition: kafka.TopicPartition{Topic: t.Old.Name, Partition: p.ID}, topicID: t.Old.ID}
				if t.New == nil && ps.restoreWindow() > 0 {
					g.kept = RetainedInfo(before, t.Old, p.ID, p.Old)
				}
				g.needed = t.New != nil && !ps.departure(g.TopicPartition, p.Old).MayDelete()
				if ps.remove(g.TopicPartition, t.Old.ID, t.New == nil) {
					gone = append(gone, g)
				}
			}
		}
	}
	if ps.unconfirmed.Load() {
		gone = nil // they become strays when the image is confirmed
	}
	if err := removeLogs(gone); err != nil {
		ps.logger.Error("cannot remove logs", "partitions", len(gone), "error", err)
	}
	ps.updateThrottles(c, set)
	for _, a := range changed {
		set.of(a.topic.Name)
	}
	loop.ForEach(changed, appliers, func(a assignment) { ps.apply(a, im, set) })
	ps.releaseHeld(before, im, set)
	ps.reportDirsAfterUpgrade(c, im)
	ps.reconfigure(c, im, set)
	ps.rebuilder.SetRate(set.layers.Number(rebuild.RateConfig))
	select {
	case <-ps.published:
	default:
		close(ps.published)
	}
}

// replacesOffline reports whether one image has removed a replica in an offline log directory, and added the broker again with another directory. The new
// replica would otherwise inherit the failure. The controllers do not rely on its records yet, so it may start empty.
func (ps *Partitions) replacesOffline(a assignment, before *image.Partition) bool {
	if !slices.Contains(a.state.Adding, ps.self) || !hosts(before, ps.self) || before.Directory(ps.self) == a.state.Directory(ps.self) ||
		slices.Contains(a.state.ISR, ps.self) || slices.Contains(a.state.ELR, ps.self) {
		return false
	}
	dir, exists := ps.dirs.DirectoryOf(a.name())
	return !exists || !slices.Contains(ps.dirs.Online(), dir)
}

// RetainedInfo returns the metadata needed to restore a partition of a deleted topic.
func RetainedInfo(im *image.Image, t *image.Topic, id kafka.PartitionID, p *image.Partition) *logdirs.RetainedLog {
	k := &logdirs.RetainedLog{
		Topic: t.Name, TopicID: t.ID, Partition: id, Partitions: t.PartitionCount(), MetadataOffset: im.At().Offset,
		Replicas: p.Replicas, ISR: p.ISR, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Adding: p.Adding, Removing: p.Removing,
	}
	if len(p.ISR) == 0 { // The eligible leader replicas of an offline partition have every committed record.
		k.ISR = p.ELR
	}
	if c := im.Config(image.Resource{Type: image.ResourceTopic, Name: t.Name}); c != nil {
		k.Configs = c.Values()
	}
	return k
}

// hosts reports whether a broker is a replica of a partition, which may be nil.
func hosts(p *image.Partition, broker kafka.BrokerID) bool {
	return p != nil && slices.Contains(p.Replicas, broker)
}

// stateByName returns the state of a partition in an image, or nil.
func stateByName(im *image.Image, tp kafka.TopicPartition) *image.Partition {
	if topic := im.TopicByName(tp.Topic); topic != nil {
		return topic.Partition(tp.Partition)
	}
	return nil
}

// appliers is the number of partitions that are updated concurrently. A new log is created in memory. Opening a log on disk takes a handful of system
// calls, and higher concurrency would only make those queue.
const appliers = 8

// setStraysAside renames the logs that the image does not assign to this broker, because the topic is unknown or the partition's replicas are on
// other brokers. It also renames the logs that are known to belong to an earlier topic of the same name, which openLog would rename one at a time.
func (ps *Partitions) setStraysAside(im *image.Image) {
	ps.resolveDuplicates(im)
	assigned := func(tp kafka.TopicPartition) bool { return hosts(stateByName(im, tp), ps.self) }
	ps.dirs.ForgetUnless(assigned)
	var strays []kafka.TopicPartition
	for _, l := range ps.dirs.All() {
		// A hosted partition is left to openLog, which may be replacing its log concurrently.
		if assigned(l.Partition) && (ps.known(l.Partition) != nil || !ps.dirs.OfAnotherTopic(l, im.TopicByName(l.Partition.Topic).ID)) {
			continue
		}
		ps.logger.Warn("log is not assigned to this broker, renaming it to a stray", "path", l.Path)
		strays = append(strays, l.Partition)
	}
	// One call renames current and future logs, and writes the checkpoints once for all of them.
	if err := ps.dirs.Stray(strays...); err != nil {
		ps.logger.Error("cannot rename stray log", "error", err)
	}
}

// resolveDuplicates keeps one copy of each partition that is in several log directories.
func (ps *Partitions) resolveDuplicates(im *image.Image) {
	err := ps.dirs.ResolveDuplicates(func(tp kafka.TopicPartition) logdirs.Placement {
		if state := stateByName(im, tp); hosts(state, ps.self) {
			return logdirs.Placement{Topic: im.TopicByName(tp.Topic).ID, Directory: state.Directory(ps.self)}
		}
		return logdirs.Placement{}
	})
	if err != nil {
		ps.logger.Error("cannot rename stray log", "error", err)
	}
}

// remove stops hosting a partition whose topic was deleted or whose replica was reassigned to other brokers. It reports whether the partition's log
// should be removed.
func (ps *Partitions) remove(tp kafka.TopicPartition, id kafka.TopicID, deleted bool) bool {
	p := ps.known(tp)
	if p == nil || p.topicID != id {
		return false
	}
	why := errcode.New(errcode.NotLeaderOrFollower, "partition %s is no longer assigned to broker %d", tp, ps.self)
	if deleted {
		why = errcode.New(errcode.UnknownTopicOrPartition, "the topic of partition %s was deleted", tp)
	}
	p.end(why)
	ps.losses.remove(p)
	ps.mu.Lock()
	delete(ps.hosted, tp)
	ps.mu.Unlock()
	return true
}

// end permanently stops a partition, which then fails every request with why. It first waits for any append or open in progress.
func (p *Partition) end(why error) {
	p.openMu.Lock()
	defer p.openMu.Unlock()
	p.cold.Store(nil)
	p.stop(why)
}

// stop ends the partition's role and makes it fail every request with why. The caller must hold openMu.
func (p *Partition) stop(why error) {
	p.exhausted = false
	p.owner.fetchers.Remove(p)
	p.role.Lock()
	defer p.role.Unlock()
	p.rebuild.StopMove()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone, p.leader, p.follower = why, nil, nil
	p.epoch = kafka.NoEpoch // If the partition comes back, it must take its role again even in the same leader epoch.
	p.wakeAll()
}

// apply applies the image to one partition. It is called concurrently for different partitions, but never for the same one.
func (ps *Partitions) apply(a assignment, im *image.Image, set *settings) {
	tp, c := a.name(), &pendingState{a, im, set}
	p := ps.known(tp)
	if p == nil {
		p = &Partition{name: tp, topicID: a.topic.ID, owner: ps, hostedAt: im.At().Offset, epoch: kafka.NoEpoch}
		p.rebuild = ps.rebuilder.Attach(rebuildable{p})
		if ps.newTier != nil {
			p.tier = ps.newTier(p)
		}
		p.cold.Store(c)
		if !ps.unconfirmed.Load() {
			_, _ = ps.dirs.Restore(tp, p.topicID) // openLog retries, and fails if the log cannot be restored
		}
		if !ps.dirs.Unopened(tp) {
			p.ensureOpen() // creating a new log is cheap
		}
		ps.host(p)
		return
	}
	if p.updatePending(c) {
		return
	}
	p.openMu.Lock() // A retry clears the fault before it has opened the log.
	defer p.openMu.Unlock()
	if p.fault() == nil {
		p.applyRole(a, ps.coreState(a, im, set.of(tp.Topic).minISR))
	}
}

// host adds a partition to the hosted set and, if it is cold, schedules it to be opened.
func (ps *Partitions) host(p *Partition) {
	ps.mu.Lock()
	ps.hosted[p.name] = p
	ps.mu.Unlock()
	if p.cold.Load() != nil {
		loop.Wake(ps.coldAdded)
	}
}

// openLog opens the partition's log or creates it, in the directory that the image specifies if that directory is online. If the log is in another
// directory, openLog reports that to the controllers.
func (ps *Partitions) openLog(p *Partition, a assignment, im *image.Image, set *settings) error {
	wanted := a.state.Directory(ps.self)
	where := usable(wanted)
	config := set.of(p.name.Topic).log
	unconfirmed := ps.unconfirmed.Load()
	if _, exists := ps.dirs.DirectoryOf(p.name); !exists {
		if !core.MayCreateLog(unconfirmed) {
			return errUnconfirmed
		}
		if _, err := ps.dirs.Restore(p.name, p.topicID); err != nil { // Other replicas may rely on a retained log, so no new one takes its place.
			return err
		}
	}
	if _, err := ps.dirs.Moves.Adopt(p.name, p.topicID, wanted); err != nil {
		return err
	}
	assigned := wanted
	if p.wasRefused { // The assignment to the lost directory is then no evidence of a loss.
		assigned = where
	}
	expected := ps.dirs.Expected(p.name, p.topicID, assigned)
	if _, exists := ps.dirs.DirectoryOf(p.name); !exists {
		p.missing(expected)
	}
	l, err := ps.dirs.Create(p.name, p.topicID, config, where)
	if errcode.CodeOf(err) == errcode.InconsistentTopicID && !unconfirmed {
		p.missing(expected)
		ps.logger.Warn("log has a different topic ID or none, renaming it to a stray", "partition", p.name, "error", err)
		if err := ps.dirs.Stray(p.name); err != nil {
			return err
		}
		if _, err := ps.dirs.Restore(p.name, p.topicID); err != nil {
			return err
		}
		l, err = ps.dirs.Create(p.name, p.topicID, config, where)
	}
	if err != nil {
		return err
	}
	if loss := p.lossOf(l, im); loss != nil {
		ps.losses.set(p, *loss, lossHeld)
	}
	p.log.Store(l)
	ps.journal.read(p.logDirectory())
	at, _ := ps.dirs.DirectoryOf(p.name)
	if to, moving := p.rebuild.ResumeMove(); at != wanted && (!moving || to != wanted) { // otherwise the controllers know the directory or the move's target
		ps.reportDirectory(p, a, im)
	}
	return nil
}

// usable returns the log directory in which to create a replica that the controllers have assigned to a directory.
func usable(assigned kafka.DirectoryID) kafka.DirectoryID {
	if assigned == kafka.DirectoryLost {
		return kafka.DirectoryUnassigned // the directory is gone, and the log with it
	}
	return assigned
}

// reportDirectory reports the log directory that holds a replica to the controllers. That replaces any report that the image does not show yet.
func (ps *Partitions) reportDirectory(p *Partition, a assignment, im *image.Image) {
	if a.state.Directory(ps.self) == kafka.DirectoryLost && p.Log().Deletions().Note().Overcompacted() {
		ps.dirs.MarkRepairNeeded() // A restart must not make the replica eligible, so restoreDirAssignment decides.
		return
	}
	if dir, ok := ps.dirs.DirectoryOf(p.name); ok && !im.MetadataVersion().Before(image.MV37IV2) {
		ps.dirAssignments.assign(p, dir)
	}
}
