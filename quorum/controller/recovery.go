package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// Log-based recovery (the unclean recovery of KIP-966) elects a leader for a partition when no remaining replica is certain to hold every committed
// record. The controller compares the replicas' logs and elects the replica with the best one. docs/internals/design/0009-unclean-recovery.md gives
// the reason for each rule.

// RecoveryMode is the setting of unclean.recovery.manager.enabled.
type RecoveryMode int8

const (
	// RecoveryDisabled is an explicit false: elections follow Apache Kafka's rules.
	RecoveryDisabled RecoveryMode = iota
	// RecoveryWhereSupported is the default: a partition uses log-based recovery if all of its brokers have registered
	// with image.FeatureLogRecovery.
	RecoveryWhereSupported
	// RecoveryAlways is an explicit true. It includes brokers of releases that report their logs but do not register
	// the feature.
	RecoveryAlways
)

// recoveryStrategy is the effective unclean.recovery.strategy of a partition.
type recoveryStrategy int8

const (
	// recoveryOff does not compare logs.
	recoveryOff recoveryStrategy = iota
	// recoveryNone leaves the election to an operator (ElectLeaders).
	recoveryNone
	// recoveryBalanced elects only when every replica has reported its log.
	recoveryBalanced
	// recoveryAggressive elects the best replica that is reachable.
	recoveryAggressive
)

// ReportWaitMs is how long an aggressive recovery, or an operator-requested election, waits for live replicas that have not reported their logs.
const ReportWaitMs = 5_000

// recoveryStrategyOf returns the strategy that a topic's configuration specifies.
func recoveryStrategyOf(img *image.Image, s *Settings, topic string) recoveryStrategy {
	if s.UncleanRecovery == RecoveryDisabled || planted.Is(planted.ElectLastLeader) {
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

// strategyFor returns the strategy for a partition of the current topic. Apache Kafka brokers cannot take part in a log comparison. A single
// replica reports too, because it may know of a loss, but it waits for an operator only in that case.
func (p *partitionPass) strategyFor(part *image.Partition) recoveryStrategy {
	if p.topic.recovery == recoveryOff || p.settings.UncleanRecovery == RecoveryAlways {
		return p.topic.recovery
	}
	preventsComparison := func(id kafka.BrokerID) bool { return p.cannotReportLogs(id) && !declaredLost(p.img, part, id) }
	switch {
	case slices.ContainsFunc(part.Replicas, preventsComparison):
		return recoveryOff
	case len(part.Replicas) == 1:
		return max(p.topic.recovery, recoveryBalanced)
	}
	return p.topic.recovery
}

// declaredLost reports whether an election may proceed without a replica because the operator declared its broker lost during quorum recovery. The last
// known ELR must be non-empty and contain only other replicas. Otherwise the lost broker may be the only one that was in sync, and the operator has
// to request the election.
func declaredLost(img *image.Image, part *image.Partition, id kafka.BrokerID) bool {
	if len(part.LastKnownELR) == 0 || slices.Contains(part.LastKnownELR, id) {
		return false
	}
	b := img.Broker(id)
	return b != nil && b.Fenced && image.HasFeature(b.Features, image.FeatureGivenUp)
}

// cannotReportLogs reports whether a broker is registered without support for log-based recovery.
func (p *partitionPass) cannotReportLogs(id kafka.BrokerID) bool {
	reports, known := p.reportsLogs[id]
	if !known {
		b := p.img.Broker(id)
		reports = p.noteFeatures(id, b == nil || supportsLogRecovery(b.Features))
	}
	return !reports
}

// noteFeatures records whether a broker supports log-based recovery, and returns that.
func (p *partitionPass) noteFeatures(id kafka.BrokerID, reportsLogs bool) bool {
	if p.reportsLogs == nil {
		p.reportsLogs = map[kafka.BrokerID]bool{}
	}
	p.reportsLogs[id] = reportsLogs
	return reportsLogs
}

func supportsLogRecovery(features []image.FeatureRange) bool {
	return image.HasFeature(features, image.FeatureLogRecovery)
}

// Recovery is a partition that has been waiting for unclean recovery since SinceMs.
type Recovery struct {
	PartitionKey
	SinceMs int64
	// Unreported are the live replicas that did not report in the last round.
	Unreported []kafka.BrokerID
}

// ReplicasToQuery returns, for each broker, the partitions among keys for which it has an electable replica. The controller requests log reports for
// these replicas.
func ReplicasToQuery(in Input, keys []PartitionKey) map[kafka.BrokerID][]PartitionKey {
	pass, byBroker := newPartitionPass(in), map[kafka.BrokerID][]PartitionKey{}
	for _, key := range keys {
		ref, part := find(in.Image, key)
		if part == nil {
			continue
		}
		mayLead := pass.change(ref, part).mayLead
		for _, id := range part.Replicas {
			if mayLead(id) {
				byBroker[id] = append(byBroker[id], key)
			}
		}
	}
	return byBroker
}

// find looks up a partition. It returns nil if the partition no longer exists.
func find(img *image.Image, key PartitionKey) (partitionRef, *image.Partition) {
	topic := img.Topic(key.Topic)
	if topic == nil {
		return partitionRef{}, nil
	}
	return partitionRef{topic, key.Partition}, topic.Partition(key.Partition)
}

// ReportsNeeded returns the partitions whose replicas must report their logs before a request can be handled, namely those for which an operator
// requested an unclean election. It returns nil if there are too many, in which case the request is rejected.
func ReportsNeeded(in Input, req kmsg.Request) (keys []PartitionKey) {
	elect, ok := req.(*kmsg.ElectLeadersRequest)
	if !ok || elect.ElectionType != electionUnclean || in.Logs != nil || in.Caller.authorizeCluster(opAlter) != nil {
		return nil
	}
	pass := newPartitionPass(in)
	want := func(topic *image.Topic, id kafka.PartitionID) {
		if part := topic.Partition(id); part != nil && leaderless(part) && pass.change(partitionRef{topic, id}, part).recovers() {
			keys = append(keys, PartitionKey{topic.ID, id})
		}
	}
	if elect.Topics == nil {
		for ref := range partitionsOf(in.Image, kafka.NoLeader) {
			want(ref.topic, ref.id)
		}
	}
	for _, requested := range elect.Topics {
		if topic := in.Image.TopicByName(requested.Topic); topic != nil {
			for _, id := range requested.Partitions {
				want(topic, kafka.PartitionID(id))
			}
		}
	}
	if len(keys) > maxUserRecords {
		return nil
	}
	return keys
}

// ReportsMissing reports whether a live replica of one of the partitions has no usable report in in.Logs.
func ReportsMissing(in Input, keys []PartitionKey) bool {
	pass := newPartitionPass(in)
	return slices.ContainsFunc(keys, func(key PartitionKey) bool {
		ref, part := find(in.Image, key)
		return part != nil && len(reportsFor(in, key, part, pass.change(ref, part).mayLead).unreported) > 0
	})
}

// RecoverLeaders elects leaders based on in.Logs, the reports from the replicas that ReplicasToQuery returned. It returns in retry the partitions for
// which the reports were insufficient. Every other partition either has a leader or will be listed in Decision.Recover again when the event that it
// waits for occurs. A partition whose best log has lost records waits for an operator. The decision is not atomic.
func RecoverLeaders(in Input, open []Recovery) (d Decision, retry []Recovery) {
	pass := newPartitionPass(in)
	for _, r := range open {
		ref, part := find(in.Image, r.PartitionKey)
		if part == nil || !leaderless(part) {
			continue
		}
		c := pass.change(ref, part)
		if !c.recoverable(in.Image, part) {
			continue
		}
		reports := reportsFor(in, r.PartitionKey, part, c.mayLead)
		if !reports.enough(in.Settings, c.strategy, in.NowMs-r.SinceMs) {
			r.Unreported = reports.unreported
			retry = append(retry, r)
			continue
		}
		c.electBest(in.Image, reports)
		if !pass.mayContinue(ref, c) {
			pass.withhold(ref, part, c.shortfall)
			continue
		}
		if best := reports.best(part); slices.Equal(c.candidates, []kafka.BrokerID{best}) {
			c.compared = best
		}
		pass.apply(ref, c)
	}
	return pass.decision(), retry
}

// electBest makes the change an unclean election of the best log among the reports.
func (c *partitionChange) electBest(img *image.Image, reports logReports) {
	c.election = electUnclean
	c.cleanOnly = false
	c.candidates = reports.candidates(c.old)
	c.shortfall = reports.shortfall(img, c.old, c.uncleanLeader())
}

// collect adds a partition to p.recover if a change leaves it leaderless and unclean recovery could elect a leader.
func (p *partitionPass) collect(ref partitionRef, c *partitionChange, r *record.PartitionChangeRecord) {
	if c.strategy <= recoveryNone {
		return
	}
	part := c.old
	if r != nil {
		part = changed(part, r)
	}
	if leaderless(part) && c.recoverable(p.img, part) {
		p.recover = append(p.recover, ref.key())
	}
}

// recovers reports whether log-based recovery replaces Apache Kafka's unclean elections for the partition.
func (c *partitionChange) recovers() bool { return c.strategy != recoveryOff }

// recoverable reports whether the strategy currently allows recovery of a leaderless partition.
//
// Unless a member of the ELR has returned (see witnessed), a balanced recovery needs every replica, not only the last known ELR. A replica that
// restarted after an unclean shutdown may have lost any number of records, so even a replica that left the ISR long ago may hold more. Because
// it needs every replica, a balanced recovery does not have to wait for the session of a broker that was presumed dead to expire: that broker has returned,
// and its log is compared too.
func (c *partitionChange) recoverable(img *image.Image, part *image.Partition) bool {
	switch c.strategy {
	case recoveryBalanced:
		return len(part.ISR) == 0 && (len(part.ELR) == 0 && len(c.awaited(img, part)) == 0 || c.witnessed(img, part))
	case recoveryAggressive:
		return !c.cleanOnly && slices.ContainsFunc(part.Replicas, c.mayLead)
	}
	return false
}

// awaited returns the unavailable replicas that a balanced recovery waits for.
func (c *partitionChange) awaited(img *image.Image, part *image.Partition) []kafka.BrokerID {
	return slices.DeleteFunc(c.unavailable(part.Replicas), func(id kafka.BrokerID) bool { return declaredLost(img, part, id) })
}

// unavailable returns the replicas among ids that are not electable.
func (c *partitionChange) unavailable(ids []kafka.BrokerID) []kafka.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), c.mayLead)
}

// enough reports whether the reports are sufficient for an election after waitedMs.
func (r logReports) enough(s *Settings, strategy recoveryStrategy, waitedMs int64) bool {
	switch {
	case len(r.unreported) == 0:
		return true
	case strategy == recoveryBalanced:
		return false
	case len(r.reported) == 0 && s.UncleanRecovery == RecoveryAlways:
		return waitedMs >= s.UncleanRecoveryTimeoutMs
	default:
		// This also bounds the outage of a topic with unclean.leader.election.enable=true on a cluster whose controllers
		// cannot connect to the brokers.
		return waitedMs >= min(ReportWaitMs, s.UncleanRecoveryTimeoutMs)
	}
}

// writeLastKnownELR maintains the last known ELR: the replicas that have been in the ISR or the ELR since the partition was last able to commit, and
// that are now in neither because they had an unclean shutdown. It also has the members of the ELR that need a witness. The list is cleared when the
// partition can commit again, or when an unclean election discards the records that those replicas held.
func (c *partitionChange) writeLastKnownELR(r *record.PartitionChangeRecord) {
	isr, known := orOld(r.ISR, c.old.ISR), []kafka.BrokerID{}
	if len(isr) < c.minISR && !c.lossy {
		for _, id := range slices.Concat(c.old.LastKnownELR, c.old.ELR, c.old.ISR) {
			certain := slices.Contains(isr, id) || slices.Contains(c.elr, id) && !c.needsWitness(id)
			if slices.Contains(c.replicas, id) && !certain && !slices.Contains(known, id) {
				known = append(known, id)
			}
		}
		slices.Sort(known)
	}
	if !slices.Equal(known, c.old.LastKnownELR) {
		r.LastKnownELR = known
	}
}
