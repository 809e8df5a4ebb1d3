package recovery

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/record"
)

// Fate is what becomes of a partition in a new quorum.
type Fate int8

// The fates.
const (
	// Kept is a partition whose leader goes on; it notices nothing if all replicas are there.
	Kept Fate = iota
	// Moved is one whose leader is gone. The replica with the longest log leads.
	Moved
	// Offline is one without a leader. It waits for a replica that is gone, or for somebody who takes
	// another one although it lacks records.
	Offline
	// Deferred is a partition that starts without a leader. The new active controller compares the logs of the
	// remaining replicas once all of them run, and elects the best one. It does not wait for Brokers.GivenUp.
	Deferred
)

// Brokers are those of which more has to be thought than what the new quorum begins with.
type Brokers struct {
	// Gone do not answer, and nobody waits for them. Ahead act by records that the new quorum has not.
	Gone, Ahead map[kafka.BrokerID]bool
	// GivenUp are the brokers in Gone that the operator has declared lost. The others were already fenced in the copy.
	GivenUp map[kafka.BrokerID]bool
	// Fenced are so in the copy, whether they answer or not.
	Fenced map[kafka.BrokerID]bool
	// Stopped are kvorum brokers whose log directories were read. They report their logs once they run again.
	Stopped map[kafka.BrokerID]bool
	// ELR is true if the cluster has eligible leader replicas enabled, so that a partition can store LastKnownELR.
	ELR bool
}

// Concern reports whether one of them is among some replicas.
func (b Brokers) Concern(replicas []kafka.BrokerID) bool {
	return slices.ContainsFunc(replicas, func(id kafka.BrokerID) bool { return b.Gone[id] || b.Ahead[id] })
}

// Partition is a partition as a new quorum begins with it. minISR is its min.insync.replicas, and ends are
// where the logs of its replicas end, as far as they have told. inDoubt: acknowledged records may be missing.
//
// Who is gone may have acted by records that only the lost controllers had:
//
//   - leader epochs and partition epochs may have been used. So they jump, and none is given out twice;
//   - its topic may have been deleted, and its log with it. So it is in no ISR until it has caught up;
//   - if it led, it may have left others out of the ISR, who count as in sync here. So the longest log
//     leads of those that are left, if any of them was in sync. It lacks nothing unless those that are gone
//     were enough to acknowledge records among themselves.
//
// If a replica is ahead of the copy, the copy's leader and ISR may be arbitrarily old, and only the logs can decide.
func (b Brokers) Partition(old *record.PartitionRecord, minISR int, ends map[kafka.BrokerID]kafka.EpochOffset) (
	r *record.PartitionRecord, fate Fate, inDoubt bool) {
	if !b.Concern(old.Replicas) {
		if old.Leader == kafka.NoLeader {
			return old, Offline, false
		}
		return old, Kept, false
	}
	next := *old
	if !planted.Is(planted.ReuseEpochs) {
		next.LeaderEpoch += Jump
		next.PartitionEpoch += Jump
	}
	isGone := func(id kafka.BrokerID) bool { return b.Gone[id] }
	left := slices.DeleteFunc(slices.Clone(old.Replicas), isGone)
	inSync := slices.DeleteFunc(slices.Clone(old.ISR), isGone)
	if len(inSync) == 0 { // an eligible leader replica has every committed record, too
		inSync = slices.DeleteFunc(slices.Clone(old.EligibleLeaderReplicas), isGone)
	}
	gone := len(old.Replicas) - len(left)
	inDoubt = gone >= max(1, minISR)
	stopped := slices.ContainsFunc(left, func(id kafka.BrokerID) bool { return b.Stopped[id] })
	ahead := slices.ContainsFunc(left, func(id kafka.BrokerID) bool { return b.Ahead[id] })
	silent := slices.ContainsFunc(left, func(id kafka.BrokerID) bool { _, told := ends[id]; return !told && !b.Stopped[id] })
	logsDecide := len(left) > 1 && !silent && (ahead || stopped && isGone(old.Leader))
	switch {
	case logsDecide && (len(inSync) > 0 || gone == 0):
		b.awaitLogs(&next, left)
		if slices.ContainsFunc(old.Replicas, func(id kafka.BrokerID) bool { return b.Gone[id] && !(b.ELR && b.GivenUp[id]) }) {
			return &next, Offline, inDoubt
		}
		return &next, Deferred, inDoubt
	case old.Leader != kafka.NoLeader && !isGone(old.Leader):
		if !planted.Is(planted.KeepGoneInSync) {
			next.ISR = inSync
		}
		// Another replica may have become the leader after this one stopped.
		return &next, Kept, inDoubt && b.Stopped[old.Leader] || ahead && silent && len(left) > 1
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
	next.Leader, next.ISR = b.lead(left, inSync, ends)
	next.EligibleLeaderReplicas, next.LastKnownELR = nil, nil // by the ISR that was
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

// forked reports whether a leader that was not in sync has a higher epoch than one that was, and yet a shorter
// log. Either may have been committed since: a leader commits earlier records without one of its own.
func forked(leader kafka.BrokerID, inSync []kafka.BrokerID, ends map[kafka.BrokerID]kafka.EpochOffset) bool {
	return !slices.Contains(inSync, leader) &&
		slices.ContainsFunc(inSync, func(id kafka.BrokerID) bool { return ends[id].Offset > ends[leader].Offset })
}

// lead finds who leads of those that are left, and who is in sync with it. Where somebody in sync does not
// tell where its log ends, as Apache's brokers do not, it is the first in sync, as in any election of Kafka's.
// One that is fenced leads only where no other has as much, and then alone: controllers elect nobody in its place.
func (b Brokers) lead(left, inSync []kafka.BrokerID, ends map[kafka.BrokerID]kafka.EpochOffset) (
	leader kafka.BrokerID, isr []kafka.BrokerID) {
	silent := func(id kafka.BrokerID) bool { _, told := ends[id]; return !told }
	if slices.ContainsFunc(inSync, silent) || planted.Is(planted.TrustTheISR) {
		first := slices.IndexFunc(left, func(id kafka.BrokerID) bool { return slices.Contains(inSync, id) })
		return left[first], inSync
	}
	leader = kafka.NoLeader
	var longest kafka.EpochOffset
	for _, id := range left {
		if end, told := ends[id]; told && (leader == kafka.NoLeader || kafka.Later(end, longest)) {
			leader, longest = id, end
		}
	}
	for _, id := range left {
		if end, told := ends[id]; told && end == longest && !b.Fenced[id] {
			isr = append(isr, id)
		}
	}
	if len(isr) == 0 {
		return leader, []kafka.BrokerID{leader}
	}
	return isr[0], isr
}
