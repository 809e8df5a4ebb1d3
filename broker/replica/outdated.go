package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/deletion"
	repaircore "kvorum/broker/repair/core"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// failuresBeforeDrop is the number of failed attempts after which a rebuild that lacks disk space drops the old log. Until then, the broker reclaims the space
// that it can.
const failuresBeforeDrop = 3

// dropOutdated empties the log of a stale follower, if deletion.Outdated allows that. The fetcher then copies the leader's log.
//
// The evidence is gathered first, and a confirmation then shows that the partition has not changed since. The replica cannot become electable after that,
// because a stale log appends nothing.
func (p *Partition) dropOutdated(ctx context.Context) error {
	ps, l := p.owner, p.Log()
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if state == nil || l == nil || state.Leader == kafka.NoLeader {
		return rebuild.ErrLeaderChanged
	}
	leaderBytes, err := ps.client.LogSize(ctx, state.Leader, p.name)
	if err == nil {
		err = ps.dirs.Moves.CanReplace(p.name, leaderBytes)
	}
	if err != nil {
		return err
	}
	o := deletion.Outdated{
		Electable: slices.Contains(slices.Concat(state.ISR, state.ELR, state.LastKnownELR), ps.self), Replicas: len(state.Replicas) - len(state.Adding),
	}
	from := l.LogStart()
	o.InSync = p.askHolders(ctx, state, from)
	if err := ps.dirs.Retention.ConfirmByController(ctx); err != nil {
		return fmt.Errorf("keep the outdated log until a controller confirms the ISR: %w", err)
	}
	p.role.Lock()
	defer p.role.Unlock()
	now := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if now == nil || now.PartitionEpoch != state.PartitionEpoch || p.Log() != l || l.LogStart() < from || p.fault() != nil || !p.stale() {
		return rebuild.ErrLeaderChanged
	}
	o.Own, o.End, o.Claimed = l.Deletions().Note().State, l.LogEnd(), l.Deletions().Claimed()
	o.Matched = p.followerIs(func(f *core.Follower) bool { return f.Epoch() == state.LeaderEpoch && f.Matched() })
	if obstacle := o.Obstacle(); obstacle != "" {
		return errors.New("keep the outdated log, because " + obstacle)
	}
	return p.restartOutdated(l)
}

// askHolders returns the reports of the other in-sync replicas that have an intact record at an offset. Apache Kafka does not report corruption, so its
// replicas are omitted.
func (p *Partition) askHolders(ctx context.Context, state *image.Partition, from kafka.Offset) (holders []deletion.Holder) {
	links := map[kafka.BrokerID]follower.Link{}
	for _, id := range state.ISR {
		if id == p.owner.self {
			continue
		}
		if reply, err := p.readPeer(ctx, links, id, from, 1); err == nil && reply.Answer == repaircore.Intact && reply.Compaction.Known {
			holders = append(holders, deletion.Holder{IntactEnd: reply.Next, Compaction: reply.Compaction.Basis})
		}
	}
	for _, link := range links {
		link.Close()
	}
	return holders
}

// restartOutdated removes all records of a follower. The caller must hold role exclusively.
func (p *Partition) restartOutdated(l *storage.Log) error {
	p.owner.logger.Warn("dropping an outdated replica, because its rebuild needs the disk space", "partition", p.name, "bytes", l.Size())
	l.SetHighWatermark(l.LogStart())
	if err := p.owner.dirs.SaveHighWatermark(p.name); err != nil { // After a crash, the old value would count as evidence of a loss.
		return err
	}
	if err := p.do(core.LogChange{Restart: true, To: l.LogStart(), HighWatermark: l.LogStart()}, nil); err != nil {
		return p.owner.failed(p, err)
	}
	p.mu.Lock()
	p.follower.Rebuilt()
	p.mu.Unlock()
	p.owner.fetchers.Wake(p)
	return nil
}
