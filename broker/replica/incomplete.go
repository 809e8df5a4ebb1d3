package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/rebuild"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
)

// A replica is incomplete if it lacks a prefix that another replica retains, may have missed a purge, or is overcompacted. It is repaired with
// a copy of the leader's log. A leader that lacks a prefix must first become a follower.

// stale reports whether this follower waits for a rebuild.
func (p *Partition) stale() bool { return p.followerIs((*core.Follower).Stale) }

func (p *Partition) followerIs(condition func(*core.Follower) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.follower != nil && condition(p.follower)
}

// overcompacted reports whether this follower may lack values that its leader has. After a restart or an election, that holds until the leader responds.
func (p *Partition) overcompacted() bool { return p.overcompactedAnd((*core.Follower).Ineligible) }

func (p *Partition) overcompactedAnd(condition func(*core.Follower, deletion.Note) bool) bool {
	l := p.Log()
	return l != nil && l.Deletions().Note().Overcompacted() && p.followerIs(func(f *core.Follower) bool { return condition(f, l.Deletions().Note()) })
}

// leaveISRIfOvercompacted makes the replica ineligible until it has been rebuilt. Its log may end where the leader's does, so it need not fall out of sync.
// It leaves even an ISR of the minimum size: a stale log appends nothing, so it could not acknowledge a write anyway.
func (p *Partition) leaveISRIfOvercompacted() {
	if p.overcompacted() && p.stale() && !p.owner.unconfirmed.Load() {
		_ = p.resign("follower may lack compacted values, leaving the ISR until it is rebuilt") // An old metadata.version does not prevent the rebuild.
	}
}

// missesPrefix reports whether another replica retains records that this replica must fetch again.
func (p *Partition) missesPrefix() bool {
	l := p.Log()
	return l != nil && l.Deletions().PrefixGap() == deletion.MissingPrefix
}

// departure describes a replica that a reassignment removes. before is the partition's state in the previous image.
func (ps *Partitions) departure(tp kafka.TopicPartition, before *image.Partition) deletion.Departure {
	d := deletion.Departure{Lagging: !slices.Contains(before.ISR, ps.self)}
	d.CaughtUp = slices.Contains(before.Adding, ps.self) && !d.Lagging
	confirmedMs, ok := ps.lease.confirmedMs()
	if !ok {
		confirmedMs = ps.steady.Ms(ps.started)
	}
	d.UnconfirmedMs = ps.nowMs() - confirmedMs
	p := ps.known(tp)
	if p == nil {
		return d
	}
	p.mu.Lock()
	l := p.Log()
	retainsMore := l != nil && p.follower != nil && p.follower.RetainsMore(l.LogStart())
	d.CatchingUp = slices.Contains(before.Adding, ps.self) && p.follower != nil && p.follower.CatchingUp()
	p.mu.Unlock()
	d.Claimed = retainsMore || l != nil && l.Deletions().Claimed()
	return d
}

// resignForPrefix gives up the leadership if an in-sync follower has the prefix and this broker has the disk space to fetch it.
func (p *Partition) resignForPrefix(ctx context.Context) error {
	ps, holder := p.owner, kafka.NoLeader
	im := ps.image.Load()
	if state := im.Partition(p.topicID, p.name.Partition); state == nil || state.Directory(ps.self) == kafka.DirectoryLost {
		return nil
	}
	p.mu.Lock()
	if p.leader != nil {
		holder = p.leader.PrefixHolder(p.Log().LogStart())
	}
	p.mu.Unlock()
	if holder == kafka.NoLeader {
		return nil
	}
	size, err := ps.client.LogSize(ctx, holder, p.name)
	if err == nil {
		err = ps.dirs.Moves.CanRepair(p.name, size)
	}
	if err == nil {
		err = p.resign("leader lacks its earliest records, transferring leadership to a replica that has them")
	}
	if err == nil {
		p.resignedAt = p.Log().LogStart()
	}
	return err
}

func (p *Partition) awaitsPrefixHolder(isr []kafka.BrokerID) bool {
	l := p.Log()
	return l != nil && core.AwaitsPrefixHolder(p.owner.self, p.resignedAt, l.Deletions().Note().State, isr)
}

// IncompleteProblems reports the replicas that lack a prefix or wait for a rebuild.
func (ps *Partitions) IncompleteProblems() []problem.Problem {
	if !ps.dirs.MayNeedRepair() {
		return nil
	}
	missing := problem.Problem{
		Kind:    problem.PrefixMissing,
		Summary: fmt.Sprintf("replicas on broker %d lack their earliest records, which were neither deleted nor have expired", ps.self),
		Impact:  "consumers cannot read those records while such a replica is the leader; the other replicas retain them",
		Remedy:  "the broker fetches the records again; if this persists, make sure that all replicas are in sync, and check its log",
	}
	shorter := problem.Problem{
		Kind:    problem.RetentionDefaultsDiffer,
		Summary: fmt.Sprintf("broker %d has deleted records that other replicas retain, because its default retention is shorter than theirs", ps.self),
		Impact:  "the records that consumers can read depend on which broker is the leader",
		Remedy: "give all brokers the same log.retention.* and log.cleanup.policy configs, static and dynamic, or set the retention for the topic; " +
			"the broker fetches the records again if its retention is raised",
	}
	rebuilding := problem.Problem{
		Kind:    problem.ReplicaRebuilding,
		Summary: fmt.Sprintf("broker %d is rebuilding replicas, because compaction has removed tombstones, transaction markers or values that they need", ps.self),
		Impact:  "the replicas are out of sync until they have copied the leader's log",
		Remedy:  "wait; if this persists, check the broker's log",
	}
	var all []problem.Problem
	for _, p := range ps.Hosted() {
		var found problem.Problem
		switch l := p.Log(); {
		case l == nil:
			continue
		case p.stale():
			found = rebuilding
		case l.Deletions().PrefixGap() == deletion.MissingPrefix:
			found = missing
		case l.Deletions().PrefixGap() == deletion.ShorterDefaults:
			found = shorter
		default:
			continue
		}
		if err := p.repairFailure.Load(); err != nil && errors.Is(*err, rebuild.ErrFull) {
			found.Remedy = fmt.Sprintf("free up disk space on broker %d, which retries automatically, or move the replica to another broker with "+
				"`kvorum partitions move` (%v)", ps.self, *err)
		}
		found.Partitions = []string{p.name.String()}
		all = append(all, found)
	}
	return problem.Merge(all)
}

// errLeaderLacksPrefix postpones a repair that would gain no records.
var errLeaderLacksPrefix = errors.New("the leader cannot supply the records before this replica's first segment")

// checkLeaderHasPrefix returns nil if the leader has its whole log on disk, and that log starts before the local records of this follower.
func (p *Partition) checkLeaderHasPrefix(ctx context.Context, leader kafka.BrokerID) error {
	ctx, cancel := context.WithTimeout(ctx, p.owner.client.Fetch.Timeout)
	defer cancel()
	epoch, _ := p.LeaderEpoch()
	source, err := p.owner.client.Open(ctx, leader, p, epoch)
	if err != nil {
		return err
	}
	defer source.Close()
	logStart, localStart, err := source.Starts(ctx)
	if err == nil && (logStart.Offset < localStart.Offset || localStart.Offset >= p.Log().LocalStart()) {
		return errLeaderLacksPrefix
	}
	return err
}
