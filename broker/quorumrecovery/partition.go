package quorumrecovery

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/record"
)

// Outcome is the outcome of a quorum recovery for one partition.
type Outcome int8

// Partition outcomes.
const (
	// Kept means that the partition keeps its leader. If all replicas are reachable, the leader is not affected at all.
	Kept Outcome = iota
	// Moved means that the leader is gone, and the replica with the longest log becomes the leader.
	Moved
	// Offline means that the partition has no leader. It waits for a missing replica to return, or for an operator to elect another replica although
	// that replica lacks records.
	Offline
	// Deferred means that the partition starts without a leader. The new active controller compares the logs of the remaining replicas once all of them
	// are running, and elects the best one, unless an in-sync or eligible replica returns. It does not wait for Brokers.GivenUp.
	Deferred
)

// Brokers lists the brokers that need special handling, because their state may differ from the metadata copy with which the new quorum starts.
type Brokers struct {
	// Gone are the unreachable brokers that the recovery does not wait for. Ahead are the brokers that have applied metadata records that the new quorum
	// lacks.
	Gone, Ahead map[kafka.BrokerID]bool
	// GivenUp are the brokers in Gone that the operator has declared lost. The others were already fenced in the copy.
	GivenUp map[kafka.BrokerID]bool
	// Fenced are the brokers that are fenced in the copy, whether or not they are reachable.
	Fenced map[kafka.BrokerID]bool
	// Stopped are kvorum brokers whose log directories were read. They report their logs once they run again.
	Stopped map[kafka.BrokerID]bool
	// ELR is true if the cluster has eligible leader replicas enabled, so that a partition can store LastKnownELR.
	ELR bool
	// EarlierJumps is the number of jumps that earlier recoveries have made since the copy. The new quorum skips those values too.
	EarlierJumps int32
	// AtMs is the time of the recovery, in Unix milliseconds.
	AtMs int64
}

// jump returns the distance between the copy's epochs and the new quorum's.
func (b Brokers) jump() int32 { return (b.EarlierJumps + 1) * Jump }

// Affects reports whether any of replicas is in Gone or Ahead.
func (b Brokers) Affects(replicas []kafka.BrokerID) bool {
	return slices.ContainsFunc(replicas, func(id kafka.BrokerID) bool { return b.Gone[id] || b.Ahead[id] })
}

// Partition returns the state in which a partition starts in the new quorum. minISR is its min.insync.replicas, and ends holds the log ends of the
// replicas that reported one. inDoubt is true if acknowledged records may be missing.
//
// A broker that is gone may have acted on records that only the lost controllers had:
//
//   - Higher leader epochs and partition epochs may have been used. Both therefore jump, so that no epoch is used twice.
//   - The topic may have been deleted, together with the broker's log. The broker is therefore in no ISR until it has caught up.
//   - If the broker was the leader, it may have removed replicas from the ISR that the copy still lists as in sync. The longest remaining log
//     therefore becomes the leader, provided that at least one remaining replica was in sync. That log is complete unless the brokers that are gone
//     were enough to acknowledge records on their own.
//
// If a replica is ahead of the copy, the copy's leader and ISR may be arbitrarily old, and only the logs can decide.
func (b Brokers) Partition(old *record.PartitionRecord, minISR int, ends map[kafka.BrokerID]kafka.EpochOffset) (
	r *record.PartitionRecord, outcome Outcome, inDoubt bool) {
	if !b.Affects(old.Replicas) {
		if old.Leader == kafka.NoLeader {
			return old, Deferred, false
		}
		return old, Kept, false
	}
	next := *old
	if !planted.Is(planted.ReuseEpochs) {
		next.LeaderEpoch += kafka.LeaderEpoch(b.jump())
		next.PartitionEpoch += kafka.PartitionEpoch(b.jump())
	}
	isGone := func(id kafka.BrokerID) bool { return b.Gone[id] }
	left := slices.DeleteFunc(slices.Clone(old.Replicas), isGone)
	inSync := slices.DeleteFunc(slices.Clone(old.ISR), isGone)
	if len(inSync) == 0 { // an eligible leader replica has every committed record, too
		inSync = slices.DeleteFunc(slices.Clone(old.EligibleLeaderReplicas), isGone)
	}
	gone := len(old.Replicas) - len(left)
	inDoubt = gone >= max(1, min(minISR, len(old.Replicas)-len(old.AddingReplicas))) // The leader does not wait for replicas that are being added.
	stopped := slices.ContainsFunc(left, func(id kafka.BrokerID) bool { return b.Stopped[id] })
	ahead := slices.ContainsFunc(left, func(id kafka.BrokerID) bool { return b.Ahead[id] })
	silent := slices.ContainsFunc(left, func(id kafka.BrokerID) bool { _, reported := ends[id]; return !reported && !b.Stopped[id] })
	logsDecide := len(left) > 1 && !silent && (ahead || stopped && isGone(old.Leader))
	switch {
	case logsDecide && (len(inSync) > 0 || gone == 0):
		b.awaitLogs(&next, left)
		if slices.ContainsFunc(old.Replicas, func(id kafka.BrokerID) bool { return b.Gone[id] && !(b.ELR && b.GivenUp[id]) }) {
			return &next, Offline, inDoubt
		}
		return &next, Deferred, inDoubt
	case old.Leader != kafka.NoLeader && !isGone(old.Leader):
		if !planted.Is(planted.KeepLostInISR) {
			next.ISR = inSync
		}
		// Another replica may have become the leader after this one stopped.
		return &next, Kept, inDoubt && b.Stopped[old.Leader] || ahead && silent && len(left) > 1
	case old.Leader == kafka.NoLeader && !ahead && len(inSync) > 0 && (len(left) > 1 || !slices.Contains(old.LastKnownELR, inSync[0])):
		// A replica that has rebooted is in LastKnownELR, and is not elected alone.
		return &next, Deferred, false
	case old.Leader == kafka.NoLeader && !ahead:
		return &next, Offline, false
	case len(inSync) == 0:
		// The remaining replicas lack records, or have lost their disks since they had them. Lost metadata may have
		// changed the ISR, so the first missing replica to return must not be elected without the others.
		next.Leader = kafka.NoLeader
		if gone > 1 || ahead {
			b.awaitLogs(&next, slices.DeleteFunc(slices.Clone(old.Replicas), func(id kafka.BrokerID) bool { return !b.Gone[id] && !b.Ahead[id] }))
		}
		return &next, Offline, inDoubt
	}
	next.Leader, next.ISR = b.electLeader(left, inSync, ends)
	next.EligibleLeaderReplicas, next.LastKnownELR = nil, nil // both were derived from the old ISR
	return &next, Moved, inDoubt || silent || forked(next.Leader, inSync, ends)
}

// awaitLogs leaves a partition without leader, ISR and ELR. The controller then waits for all replicas and elects the best
// log. If ELR is enabled, it does not wait for a broker that was given up, unless that broker is one of the candidates.
func (b Brokers) awaitLogs(r *record.PartitionRecord, candidates []kafka.BrokerID) {
	r.Leader, r.ISR, r.EligibleLeaderReplicas, r.LastKnownELR = kafka.NoLeader, []kafka.BrokerID{}, nil, nil
	if b.ELR {
		r.LastKnownELR = slices.Sorted(slices.Values(candidates))
	}
}

// KeepSurvivors undoes the effect of uncommitted records that left only lost brokers in the ISR. A controller that is
// stopped after the majority was lost writes such records for its own broker, and no leader ever acted on them.
// latest includes the uncommitted records, and committedISR is the ISR without them.
func (b Brokers) KeepSurvivors(latest *record.PartitionRecord, committedISR []kafka.BrokerID) *record.PartitionRecord {
	survives := func(id kafka.BrokerID) bool { return !b.Gone[id] && slices.Contains(latest.Replicas, id) }
	if !b.Gone[latest.Leader] || slices.ContainsFunc(latest.ISR, survives) {
		return latest
	}
	kept := *latest
	kept.ISR = slices.Clone(latest.ISR)
	for _, id := range committedISR {
		if survives(id) {
			kept.ISR = append(kept.ISR, id)
		}
	}
	return &kept
}

// forked reports whether a leader that was not in sync has a higher epoch but a shorter log than a replica that was in sync. Either log may have been
// committed since, because a leader can commit earlier records without writing one of its own.
func forked(leader kafka.BrokerID, inSync []kafka.BrokerID, ends map[kafka.BrokerID]kafka.EpochOffset) bool {
	return !slices.Contains(inSync, leader) &&
		slices.ContainsFunc(inSync, func(id kafka.BrokerID) bool { return ends[id].Offset > ends[leader].Offset })
}

// electLeader chooses the leader and the ISR from the remaining replicas. If an in-sync replica did not report its log end, which Apache Kafka
// brokers never do, the first in-sync replica becomes the leader, as in a normal Kafka election. A fenced replica is chosen only if no unfenced
// replica has an equally long log. It is then the only member of the ISR, so the controllers elect no other replica in its place.
func (b Brokers) electLeader(left, inSync []kafka.BrokerID, ends map[kafka.BrokerID]kafka.EpochOffset) (
	leader kafka.BrokerID, isr []kafka.BrokerID) {
	silent := func(id kafka.BrokerID) bool { _, reported := ends[id]; return !reported }
	if slices.ContainsFunc(inSync, silent) || planted.Is(planted.TrustTheISR) {
		first := slices.IndexFunc(left, func(id kafka.BrokerID) bool { return slices.Contains(inSync, id) })
		return left[first], inSync
	}
	leader = kafka.NoLeader
	var longest kafka.EpochOffset
	for _, id := range left {
		if end, reported := ends[id]; reported && (leader == kafka.NoLeader || kafka.Later(end, longest)) {
			leader, longest = id, end
		}
	}
	for _, id := range left {
		if end, reported := ends[id]; reported && end == longest && !b.Fenced[id] {
			isr = append(isr, id)
		}
	}
	if len(isr) == 0 {
		return leader, []kafka.BrokerID{leader}
	}
	return isr[0], isr
}
