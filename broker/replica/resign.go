package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/repair"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// A leader that can only be repaired as a follower gives up the replica by assigning it to the lost directory. The controllers then remove it from the ISR and
// elect another leader. When the replica has been repaired, or is needed as the leader after all, the broker reports its real directory again.
// If the ISR cannot spare the replica, a corrupt leader asks for a handover instead.

// needsCopy reports whether a replica has corruption that no range repair can remove.
func (p *Partition) needsCopy() bool {
	l := p.Log()
	if l == nil || l.Err() != nil {
		return p.owner.dirs.CorruptionIn(p.name) != nil
	}
	_, found := p.owner.repairer.Find(l, func(d repair.Damage) bool { return d.State == repair.Rebuilding })
	return found
}

// resignation decides whether this broker leads a corrupt partition that needs another leader.
func (p *Partition) resignation(im *image.Image, resigned bool) core.Resignation {
	ps, l := p.owner, p.Log()
	state := im.Partition(p.topicID, p.name.Partition)
	if l == nil || l.Corruptions().First() == nil && !l.Tiering().NeedsSnapshot() || state == nil || state.Leader != ps.self || ps.unconfirmed.Load() {
		return core.KeepLeading
	}
	p.mu.Lock()
	blocks := p.leader != nil && p.blockingLeader == p.leader
	p.mu.Unlock()
	_, stalled := ps.repairer.Find(l, func(d repair.Damage) bool {
		return d.Unreplicated || blocks && d.State == repair.Waiting && l.Corruptions().CheckEpochEnd(d.To, d.To) != nil
	})
	minISR := min(ps.newSettings(im).of(p.name.Topic).minISR, len(state.Replicas))
	return core.CorruptLeader{
		NeedsCopy: p.needsCopy(), Stalled: stalled, LacksSnapshot: ps.repairer.CannotRestoreSnapshot(l),
		Resigned: resigned, ISR: len(state.ISR), MinISR: minISR,
	}.Resignation()
}

// resignCorrupt carries out a resignation that was decided for an image.
func (p *Partition) resignCorrupt(ctx context.Context, im *image.Image, how core.Resignation) error {
	const message = "corrupt leader can only be repaired as a follower, transferring leadership"
	if how == core.LeaveISR {
		return p.resign(message)
	}
	err := p.requestHandover(ctx, im.Partition(p.topicID, p.name.Partition))
	switch code := errcode.CodeOf(err); {
	case code == errcode.NewLeaderElected:
		p.owner.logger.Error(message, "partition", p.name)
		return nil
	case code != errcode.InvalidRequest && code != errcode.EligibleLeadersNotAvailable:
		return fmt.Errorf("transfer the leadership: %w", err)
	case how == core.HandOverOrLeaveISR:
		return p.resign(message)
	}
	return fmt.Errorf("cannot transfer the leadership without shrinking the ISR (%w); move the leadership of %s to another broker", err, p.name)
}

// requestHandover returns the controller's response, which is an error even after a handover.
func (p *Partition) requestHandover(ctx context.Context, state *image.Partition) error {
	ps, req := p.owner, kmsg.NewPtrAlterPartitionRequest()
	change := ps.encodeProposal(p, &core.Proposal{LeaderEpoch: state.LeaderEpoch, PartitionEpoch: state.PartitionEpoch})
	protocol.RequestHandover(&change)
	req.BrokerID, req.BrokerEpoch = int32(ps.self), int64(ps.brokerEpoch())
	req.Topics = []kmsg.AlterPartitionRequestTopic{{TopicID: p.topicID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{change}}}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	body, err := ps.controller.Do(ctx, req)
	if err != nil {
		return err
	}
	resp := body.(*kmsg.AlterPartitionResponse)
	code := resp.ErrorCode
	if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
		code = cmp.Or(code, resp.Topics[0].Partitions[0].ErrorCode)
	}
	return cmp.Or(errcode.Code(code), errcode.UnknownServerError).Err()
}

// noteBlockedFollower records that corruption hides whether a follower has diverged. Such a follower never learns that the range is committed, so it may be
// unable to supply it.
func (p *Partition) noteBlockedFollower(id kafka.BrokerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil && slices.Contains(p.leader.ISR(), id) {
		p.blockingLeader = p.leader
	}
}

// resign makes the controllers elect another leader.
func (p *Partition) resign(message string) error {
	ps, im := p.owner, p.owner.image.Load()
	if im.MetadataVersion().Before(image.MV37IV2) {
		return fmt.Errorf("cannot give up the leadership below metadata.version 3.7; move the leadership of %s to another broker", p.name)
	}
	if state := im.Partition(p.topicID, p.name.Partition); state != nil && state.Directory(ps.self) != kafka.DirectoryLost {
		ps.logger.Error(message, "partition", p.name, "log_start", p.Log().LogStart())
		ps.dirAssignments.assign(p, kafka.DirectoryLost)
	}
	return nil
}

// restoreDirAssignment reports the real directory of a replica that was given up, once the replica is repaired or the partition has no leader. A
// replica whose log is online is also restored if its repair has failed, because it can serve all other records.
func (ps *Partitions) restoreDirAssignment(p *Partition, repairFailed bool) {
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if state == nil || state.Directory(ps.self) != kafka.DirectoryLost || state.Leader == ps.self || p.cold.Load() != nil || p.refused() {
		return
	}
	dir, ok := ps.dirs.DirectoryOf(p.name)
	defective := p.missesPrefix() || p.needsCopy()
	repaired := !ps.dirs.Moves.Repairing(p.name) && !defective && !p.overcompacted() && !p.awaitsPrefixHolder(state.ISR)
	needed := state.Leader == kafka.NoLeader || !defective && p.overcompactedAnd((*core.Follower).NeededToCommit)
	if ok && (needed || repaired || repairFailed && defective && p.CheckOnline() == nil) {
		p.resignedAt = 0
		ps.dirAssignments.assign(p, dir)
	}
}
