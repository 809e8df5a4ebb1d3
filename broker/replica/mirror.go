package replica

import (
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/errcode"
)

// ProducerReset implements logdirs.Metadata.ProducerReset. Publish stores an image before any replica enters one of its leader epochs.
func (ps *Partitions) ProducerReset(topic kafka.TopicID, id kafka.PartitionID) kafka.ProducerReset {
	return mirrorstate.ResetOf(ps.image.Load(), topic, id)
}

// EverMirrored implements logdirs.Metadata.EverMirrored.
func (ps *Partitions) EverMirrored(topic kafka.TopicID, id kafka.PartitionID) bool {
	return mirrorstate.EverMirrored(ps.image.Load(), topic, id)
}

// Converged reports whether core.Leader.Converged holds. It returns a protocol error unless this broker is the leader in the given epoch.
func (p *Partition) Converged(epoch kafka.LeaderEpoch) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	leader, err := p.leaderCore(epoch)
	if err != nil {
		return false, err
	}
	return leader.Converged(), nil
}

// CheckMirrorAppend returns a protocol error unless this broker is the leader in the given epoch, and has enough in-sync replicas and disk space. The
// origin selects the disk space limit.
func (p *Partition) CheckMirrorAppend(bytes int, epoch kafka.LeaderEpoch, origin producer.Origin) error {
	if _, _, err := p.mayAppend(AppendOptions{Acks: acksAll, LeaderEpoch: epoch, EvenIfReadOnly: true}); err != nil {
		return err
	}
	if err := p.Log().Producers().Check(); err != nil { // The mirror derives markers from the open transactions.
		return err
	}
	return p.checkDiskSpace(origin, bytes)
}

// AppendMirrored appends batches that already have their offsets and the given leader epoch, without validating them against the producer state. Their
// offsets must fit in one segment. It fails if CheckMirrorAppend does. The caller must call Flush. Errors are protocol errors.
func (p *Partition) AppendMirrored(records []byte, epoch kafka.LeaderEpoch, origin producer.Origin) error {
	p.role.RLock()
	defer p.role.RUnlock()
	if err := p.CheckMirrorAppend(len(records), epoch, origin); err != nil {
		return err
	}
	err := follower.Append(p.Log(), records, p.Log().HighWatermark(), p.owner.clock.Now().UnixMilli())
	p.mu.Lock()
	p.appended(p.Log().LogEnd(), len(records), p.owner.nowMs()) // After an error, the first batches may be in the log.
	p.mu.Unlock()
	if err != nil {
		return p.owner.failed(p, err)
	}
	return nil
}

// TruncateMirrored sets aside the leader's records from an offset on, and removes them. The log must have no record of the given epoch, which is the
// current one. The epoch then starts at the new log end offset, so the followers truncate as they do after an unclean election.
func (p *Partition) TruncateMirrored(to kafka.Offset, epoch kafka.LeaderEpoch) error {
	l := p.Log()
	end := l.LogEnd()
	// The copy can take a long time, so it is made before the role lock is acquired.
	if err := p.owner.truncationGuard.Preserve(l, to, core.Committed); err != nil {
		return err
	}
	p.role.Lock()
	defer p.role.Unlock()
	im := p.owner.image.Load()
	a := p.assignmentIn(im)
	if current, leads := p.LeaderEpoch(); !leads || current != epoch || a.state == nil || a.state.LeaderEpoch != epoch || l != p.Log() || l.LogEnd() != end {
		return errcode.New(errcode.NotLeaderOrFollower, "partition %s changed before it could be truncated", p.name)
	}
	if err := l.TruncateTo(to); err != nil {
		return p.owner.failed(p, err)
	}
	l.AssignEpochStart(epoch, l.LogEnd())
	p.rebuild.Truncated()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.begin(p.owner.coreState(a, im, p.owner.newSettings(im).of(p.name.Topic).minISR), l.LogEnd())
	p.wakeAll()
	return nil
}

// mayHaveBeenRecopied reports whether a mirror may have replaced the partition's log with one that starts earlier. A tiered log is never copied again.
func (p *Partition) mayHaveBeenRecopied() bool {
	return p.Log().Tiering().IsLocal() && p.owner.EverMirrored(p.topicID, p.name.Partition)
}
