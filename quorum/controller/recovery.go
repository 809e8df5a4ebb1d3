package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// Unclean recovery (KIP-966): a partition of which no replica is left that surely has
// all that was committed is given to the one with the longest log, and not to the first
// that lives. docs/design/0009-unclean-recovery.md argues each rule.

// recoveryStrategy is what unclean.recovery.strategy says of a topic.
type recoveryStrategy int8

const (
	// recoveryOff: unclean.recovery.manager.enabled is false.
	recoveryOff recoveryStrategy = iota
	// recoveryNone leaves it to an operator (ElectLeaders).
	recoveryNone
	// recoveryBalanced waits until there is nobody left to wait for, and until everybody
	// is back who may have all that was committed.
	recoveryBalanced
	// recoveryAggressive takes what is there.
	recoveryAggressive
)

// aggressiveWaitMs is how long an aggressive recovery waits for live replicas that have
// not said yet where their logs end, once another has.
const aggressiveWaitMs = 5_000

// recoveryStrategyOf is the effective strategy of a topic.
func recoveryStrategyOf(img *image.Image, s *Settings, topic string) recoveryStrategy {
	if !s.UncleanRecovery {
		return recoveryOff
	}
	value, ok := electionConfig(img, s, topic, "unclean.recovery.strategy")
	switch value = strings.TrimSpace(value); {
	case value == "None":
		return recoveryNone
	case value == "Aggressive", !ok && uncleanElection(img, s, topic):
		return recoveryAggressive
	}
	return recoveryBalanced
}

// LogEnd is where a broker has said that the log of its replica ends.
type LogEnd struct {
	// Broker is the epoch of the process that said so.
	Broker kafka.BrokerEpoch
	// Current is the newest leader epoch that it knew: nothing of an older one comes into
	// its log any more.
	Current kafka.LeaderEpoch
	Last    kafka.EpochOffset
	// Epochs are where the newest ones of the log begin, ascending; none if the broker does not tell.
	Epochs []kafka.EpochStart
}

// lacks reports whether a log is known not to have the last record of another one.
func (e LogEnd) lacks(other LogEnd) bool {
	if other.Last.Epoch == kafka.NoEpoch {
		return false
	}
	if e.Last.Offset < other.Last.Offset {
		return true
	}
	for _, s := range slices.Backward(e.Epochs) {
		if s.Start < other.Last.Offset {
			return s.Epoch != other.Last.Epoch
		}
	}
	return false
}

// LogEnds are those of several partitions, by broker.
type LogEnds map[PartitionKey]map[kafka.BrokerID]LogEnd

// Recovery is a partition that waits for an unclean recovery since SinceMs.
type Recovery struct {
	PartitionKey
	SinceMs int64
}

// ReplicasToAsk names for each broker the partitions of which it has a replica that may
// lead.
func ReplicasToAsk(in Input, keys []PartitionKey) map[kafka.BrokerID][]PartitionKey {
	pass, ask := newPartitionPass(in), map[kafka.BrokerID][]PartitionKey{}
	for _, key := range keys {
		ref, part := find(in.Image, key)
		if part == nil {
			continue
		}
		mayLead := pass.change(ref, part).mayLead
		for _, id := range part.Replicas {
			if mayLead(id) {
				ask[id] = append(ask[id], key)
			}
		}
	}
	return ask
}

// find returns a partition, nil if it is no more.
func find(img *image.Image, key PartitionKey) (partitionRef, *image.Partition) {
	topic := img.Topic(key.Topic)
	if topic == nil {
		return partitionRef{}, nil
	}
	return partitionRef{topic, key.Partition}, topic.Partition(key.Partition)
}

// LogsWanted names the partitions whose replicas have to be asked before a request is
// decided: those for which an operator wants a leader whatever that loses. A request for
// too many of them has none, and is refused.
func LogsWanted(in Input, req kmsg.Request) (keys []PartitionKey) {
	elect, ok := req.(*kmsg.ElectLeadersRequest)
	if !ok || elect.ElectionType != askUnclean || !in.Settings.UncleanRecovery || in.Logs != nil || in.Caller.mayCluster(opAlter) != nil {
		return nil
	}
	want := func(topic *image.Topic, id kafka.PartitionID) {
		if part := topic.Partition(id); part != nil && leaderless(part) {
			keys = append(keys, PartitionKey{topic.ID, id})
		}
	}
	if elect.Topics == nil {
		for ref := range partitionsOf(in.Image, kafka.NoLeader) {
			want(ref.topic, ref.id)
		}
	}
	for _, asked := range elect.Topics {
		if topic := in.Image.TopicByName(asked.Topic); topic != nil {
			for _, id := range asked.Partitions {
				want(topic, kafka.PartitionID(id))
			}
		}
	}
	if len(keys) > maxUserRecords {
		return nil
	}
	return keys
}

// RecoverLeaders elects by in.Logs, which the replicas of ReplicasToAsk have told. again
// are the partitions for which that was not enough; the others have a leader, or what
// they wait for brings them up again (Decision.Recover). Not atomic.
func RecoverLeaders(in Input, open []Recovery) (d Decision, again []Recovery) {
	pass := newPartitionPass(in)
	for _, r := range open {
		ref, part := find(in.Image, r.PartitionKey)
		if part == nil || !leaderless(part) {
			continue
		}
		c := pass.change(ref, part)
		if c.cleanOnly || !pass.recoverable(part, c.mayLead) {
			continue
		}
		longest, silent := longestLog(in, r.PartitionKey, part, c.mayLead)
		if !enough(in, pass.topic.recovery, part, longest, silent, in.NowMs-r.SinceMs) {
			again = append(again, r)
			continue
		}
		c.election, c.longest = electUnclean, longest
		pass.apply(ref, c)
	}
	return pass.decision(), again
}

// collect notes a partition that a change leaves without a leader, if it could have one
// by an unclean recovery.
func (p *partitionPass) collect(ref partitionRef, c *partitionChange, r *record.PartitionChangeRecord) {
	if p.topic.recovery <= recoveryNone || c.cleanOnly {
		return
	}
	part := c.old
	if r != nil {
		part = changed(part, r)
	}
	if leaderless(part) && p.recoverable(part, c.mayLead) {
		p.recover = append(p.recover, ref.key())
	}
}

// recoverable reports whether the strategy allows a recovery of a partition without a
// leader with the replicas that may lead now.
func (p *partitionPass) recoverable(part *image.Partition, mayLead func(kafka.BrokerID) bool) bool {
	switch p.topic.recovery {
	case recoveryBalanced:
		return len(part.ISR) == 0 && len(part.ELR) == 0 && !slices.ContainsFunc(mayHaveAll(part), func(id kafka.BrokerID) bool { return !mayLead(id) })
	case recoveryAggressive:
		return slices.ContainsFunc(part.Replicas, mayLead)
	}
	return false
}

// mayHaveAll are the replicas that had all that was committed, and may have lost some of
// it since: the last known ELR, or every replica where that is not known.
func mayHaveAll(part *image.Partition) []kafka.BrokerID {
	if known := slices.DeleteFunc(slices.Clone(part.LastKnownELR),
		func(id kafka.BrokerID) bool { return !slices.Contains(part.Replicas, id) }); len(known) > 0 {
		return known
	}
	return part.Replicas
}

// longestLog is the replica whose last leader epoch is the highest, and of those the one
// whose log is the longest, kafka.NoLeader if no replica has told. silent are those that
// may lead and have not.
//
// Where all have told that may have all, a log that has forked from the longest of theirs does not
// count, however high its epoch: a later leader may have committed what it lacks, without a record of its own.
//
// What an earlier process of a broker has told does not count, for it may have lost some
// of it; nor what was told in an older leader epoch, since the log may have grown or have
// been cut after that; nor the word of a broker that has hung up since.
func longestLog(in Input, key PartitionKey, part *image.Partition, mayLead func(kafka.BrokerID) bool) (longest kafka.BrokerID, silent []kafka.BrokerID) {
	var heard []kafka.BrokerID
	ends := in.Logs[key]
	for _, id := range part.Replicas {
		end, told := ends[id]
		switch b := in.Image.Broker(id); {
		case !mayLead(id):
		case !told || end.Broker != b.Epoch || end.Current != part.LeaderEpoch || quiet(in, b):
			silent = append(silent, id)
		default:
			heard = append(heard, id)
		}
	}
	longestOf := func(counts func(kafka.BrokerID) bool) kafka.BrokerID {
		best := kafka.NoLeader
		for _, id := range heard {
			if counts(id) && (best == kafka.NoLeader || kafka.Later(ends[id].Last, ends[best].Last)) {
				best = id
			}
		}
		return best
	}
	known := mayHaveAll(part)
	if len(part.ISR) > 0 || len(part.ELR) > 0 || !containsAll(heard, known) {
		known = heard // who is away may be the only one that has all
	}
	surest := longestOf(func(id kafka.BrokerID) bool { return slices.Contains(known, id) })
	return longestOf(func(id kafka.BrokerID) bool { return id == surest || !ends[id].lacks(ends[surest]) }), silent
}

// enough reports whether what was told is enough to elect by after waitedMs. A balanced
// recovery never goes on without a replica that may have all.
func enough(in Input, s recoveryStrategy, part *image.Partition, longest kafka.BrokerID, silent []kafka.BrokerID, waitedMs int64) bool {
	switch timeout := in.Settings.UncleanRecoveryTimeoutMs; {
	case len(silent) == 0:
		return true
	case s == recoveryBalanced:
		return waitedMs >= timeout && !slices.ContainsFunc(mayHaveAll(part), func(id kafka.BrokerID) bool { return slices.Contains(silent, id) })
	case longest != kafka.NoLeader:
		return waitedMs >= min(aggressiveWaitMs, timeout)
	default:
		return waitedMs >= timeout // then any replica that lives
	}
}

// writeLastKnownELR keeps who was in the ISR or the ELR since the partition could commit
// last, and is in neither any more: they have had an unclean shutdown. It ends when the
// partition commits again, or loses what they had.
func (c *partitionChange) writeLastKnownELR(r *record.PartitionChangeRecord) {
	isr, known := orOld(r.ISR, c.old.ISR), []kafka.BrokerID{}
	if len(isr) < c.minISR && !c.lossy {
		for _, id := range slices.Concat(c.old.LastKnownELR, c.old.ELR, c.old.ISR) {
			if slices.Contains(c.replicas, id) && !slices.Contains(isr, id) && !slices.Contains(c.elr, id) && !slices.Contains(known, id) {
				known = append(known, id)
			}
		}
		slices.Sort(known)
	}
	if !slices.Equal(known, c.old.LastKnownELR) {
		r.LastKnownELR = known
	}
}
