package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// When tiered storage is disabled for a topic, the leader's local start offset becomes the log start offset (KIP-950). A follower's local log may start
// later, especially if it started after the last remote segment (KIP-1023). If it became the leader, the other replicas would delete the records that it
// lacks. It is therefore repaired like a corrupt replica, with a copy of the leader's log.

// errLeaderLacksPrefix postpones a repair that would gain no records.
var errLeaderLacksPrefix = errors.New("the leader cannot supply the records before this replica's first segment")

// skipRemotePrefix raises a leader's log start offset over the records that are not on its disk, if the topic disables tiered storage explicitly. The
// caller must hold neither role nor mu.
func (p *Partition) skipRemotePrefix() {
	l := p.Log()
	if l == nil || !l.LacksPrefix() || !l.Config().DisablesTiering() {
		return
	}
	epoch, leads := p.LeaderEpoch()
	// AdvanceLogStart reports a storage failure itself. After any other error, this broker is no longer the leader.
	if from, to := l.LogStart(), l.LocalStart(); leads && p.AdvanceLogStart(epoch, to) == nil {
		p.owner.logger.Warn("tiered storage is disabled, deleting the records that are not on the leader's disk", "partition", p.name, "from", from, "to", to)
	}
}

// checkLeaderHasPrefix returns nil if the leader has its whole log on disk, and that log starts before the local records of this follower.
func (p *Partition) checkLeaderHasPrefix(ctx context.Context, leader kafka.BrokerID) error {
	ctx, cancel := context.WithTimeout(ctx, p.owner.rules.Timeout)
	defer cancel()
	link, err := p.owner.dial(ctx, leader)
	if err != nil {
		return err
	}
	defer link.Close()
	q := remoteStartQuery{p: p, link: link}
	q.at.LeaderEpoch, _ = p.LeaderEpoch()
	logStart, localStart, err := q.starts(ctx)
	if err == nil && (logStart.Offset < localStart.Offset || localStart.Offset >= p.Log().LocalStart()) {
		return errLeaderLacksPrefix
	}
	return err
}

// leaderLogSize returns the size of the leader's local log in bytes, or 0 if the leader does not report it. DescribeLogDirs needs DESCRIBE on the cluster,
// which replication does not need. A rejection must not prevent the copy, because the follower would then lack the records indefinitely.
func (p *Partition) leaderLogSize(ctx context.Context, leader kafka.BrokerID) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, p.owner.rules.Timeout)
	defer cancel()
	link, err := p.owner.dial(ctx, leader)
	if err != nil {
		return 0, err
	}
	defer link.Close()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: p.name.Topic, Partitions: []int32{int32(p.name.Partition)}}}
	resp, err := link.Do(ctx, req)
	if err != nil {
		return 0, err
	}
	response, ok := resp.(*kmsg.DescribeLogDirsResponse)
	if !ok {
		return 0, fmt.Errorf("unexpected response %T to DescribeLogDirs", resp)
	}
	for _, dir := range response.Dirs {
		for _, topic := range dir.Topics {
			for _, replica := range topic.Partitions {
				if topic.Topic == p.name.Topic && replica.Partition == int32(p.name.Partition) && !replica.IsFuture {
					return replica.Size, nil
				}
			}
		}
	}
	return 0, nil
}
