package controller

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// election specifies how a partition's leader is chosen (PartitionChangeBuilder.Election).
type election int8

// The zero value is the online election. It keeps the current leader if that is still valid. Otherwise it elects the first electable replica that is
// in the ISR or, if the ISR is empty, in the ELR.
const (
	// electPreferred is like the online election, but tries the preferred (first) replica first.
	electPreferred election = iota + 1
	// electUnclean is like the online election, but falls back to one of partitionChange.candidates if no replica qualifies. Records that the new leader
	// lacks are lost.
	electUnclean
)

// leaderUnchanged is the Leader value of a change record that does not change the leader. Any other value increments the leader epoch, even if it is
// the current leader.
const leaderUnchanged kafka.BrokerID = -2

// partitionChange computes the record that takes one partition to a target state. It elects a leader, completes a reassignment, maintains the ELR,
// and increments the leader epoch when Kafka brokers require it (PartitionChangeBuilder in Apache Kafka 4.3). Create it with newPartitionChange, set
// the target fields, and then call record once.
type partitionChange struct {
	old     *image.Partition
	topicID kafka.TopicID
	id      kafka.PartitionID
	rules   partitionRules

	// mayLead reports whether a replica is electable: its broker is active and its directory is online.
	mayLead func(kafka.BrokerID) bool
	// minISR is min.insync.replicas, capped at the replication factor.
	minISR   int
	election election
	// successor is a replica that replaces even a valid leader, or kafka.NoLeader.
	successor kafka.BrokerID
	// cleanOnly forbids elections that may lose data, regardless of election.
	cleanOnly bool
	// strategy specifies whether and when the replicas' logs are compared. If they are, the last known leader is not elected automatically.
	strategy recoveryStrategy
	// candidates are the replicas from which an unclean election chooses. If nil, all electable replicas are candidates.
	candidates []kafka.BrokerID
	// protective enables the rules against data loss that go beyond Apache Kafka's and do not require comparing logs.
	protective bool
	// mayComplete lets the change complete a reassignment of a partition whose logs are compared. It is set only by callers that have evidence about the
	// remaining replicas. An election is no such evidence, because a broker is unfenced before it has checked its logs.
	mayComplete bool
	// mayEmptyISR lets the last member leave the ISR without the ELR feature, because it may have lost records.
	mayEmptyISR bool
	// diskReplaced is a replica that has lost its log directory and must not remain the last known leader, or
	// kafka.NoLeader.
	diskReplaced kafka.BrokerID
	// lossy is set by an election that may have lost data.
	lossy bool
	// choseUnclean is set by an election that needed electUnclean. shortfall is what the caller knows about the log of that leader.
	choseUnclean bool
	shortfall    shortfall
	// uncleanShutdown is a broker that may have lost data and therefore also leaves the ELR, or kafka.NoLeader.
	uncleanShutdown kafka.BrokerID
	// rebooted is a broker that stays eligible after a power loss (see needsWitness), or kafka.NoLeader.
	rebooted kafka.BrokerID
	// compared is the replica that has won a comparison of logs, or kafka.NoLeader. If it is in the ELR, its election is clean.
	compared kafka.BrokerID

	// The target state. The slices may be shared with old and must not be modified.
	isr, replicas, removing, adding, elr []kafka.BrokerID
	recovery                             image.RecoveryState
	// directories overrides the directories of some replicas. It may be nil.
	directories map[kafka.BrokerID]kafka.DirectoryID
}

// partitionRules holds the cluster-wide inputs to partition changes, which derive from the features and the registered brokers.
type partitionRules struct {
	mv          image.MetadataVersion
	elr         bool // eligible leader replicas are enabled (KIP-966)
	migratingZk bool // ZooKeeper-mode brokers may be in the cluster
	// defaultDirectory returns the directory for a new replica on a broker.
	defaultDirectory func(kafka.BrokerID) kafka.DirectoryID
}

func rulesOf(img *image.Image) partitionRules {
	return partitionRules{
		mv:          img.MetadataVersion(),
		elr:         img.ELREnabled(),
		migratingZk: img.ZkMigrationState() == image.ZkMigration || img.ZkMigrationState() == image.ZkPreMigration,
		defaultDirectory: func(id kafka.BrokerID) kafka.DirectoryID {
			return defaultDirectory(img, id)
		},
	}
}

func newPartitionChange(topicID kafka.TopicID, id kafka.PartitionID, old *image.Partition, rules partitionRules) *partitionChange {
	return &partitionChange{
		old: old, topicID: topicID, id: id, rules: rules,
		uncleanShutdown: kafka.NoLeader, rebooted: kafka.NoLeader, compared: kafka.NoLeader, diskReplaced: kafka.NoLeader, successor: kafka.NoLeader,
		isr: old.ISR, replicas: old.Replicas, removing: old.Removing, adding: old.Adding, elr: old.ELR,
		recovery: old.Recovery, shortfall: shortfall{from: kafka.NoOffset, to: kafka.NoOffset, givesUp: true},
	}
}

// record returns the change record, or nil if nothing changes. The steps run in the same order as in Kafka, because later steps read what earlier
// steps wrote.
func (c *partitionChange) record() *record.PartitionChangeRecord {
	r := record.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID = c.topicID, c.id
	c.completeReassignment()
	c.updateELR()
	c.elect(r)
	if r.Leader == leaderUnchanged && !containsAll(c.replicas, c.old.Replicas) {
		r.Leader = c.old.Leader // brokers whose replica was removed must see a new leader epoch
	}
	c.writeELR(r)
	// Without ELR, the last member stays in the ISR so that it can be elected when it returns.
	if r.ISR == nil && (len(c.isr) > 0 || c.rules.elr || c.mayEmptyISR) && !slices.Equal(c.isr, c.old.ISR) {
		r.ISR = nonNil(c.isr)
	}
	c.bumpForISRShrink(r)
	c.writeLastKnownLeader(r)
	c.writeAssignment(r)
	if c.recovery != c.old.Recovery {
		r.LeaderRecoveryState = int8(c.recovery)
	}
	if unchanged(r) {
		return nil
	}
	return r
}

// completeReassignment completes a reassignment once every target replica is in the ISR (PartitionReassignmentReplicas.maybeCompleteReassignment).
func (c *partitionChange) completeReassignment() {
	if len(c.removing) == 0 && len(c.adding) == 0 {
		return
	}
	isr, replicas := without(c.isr, c.removing), without(c.replicas, c.removing)
	if len(c.removing) > 0 && (len(isr) == 0 || len(replicas) == 0) || !containsAll(isr, replicas) {
		return
	}
	// Without ELR, the last member stays in the ISR while its broker is down. It may return with a shorter log.
	if c.recovers() && !(c.mayComplete && slices.ContainsFunc(isr, c.mayLead)) {
		return
	}
	c.isr, c.replicas, c.removing, c.adding = isr, replicas, nil, nil
}

// isrConfirmed reports whether an electable member of the target ISR has sent a heartbeat since sinceMs, and therefore still had every committed record.
// The ISR alone does not show that. After a power loss, it lists replicas with shortened logs until their brokers are fenced or register again, and a
// replica that is removed in the meantime can have the only copy of acknowledged records.
func (c *partitionChange) isrConfirmed(sessions *Sessions, sinceMs int64) bool {
	key := PartitionKey{c.topicID, c.id}
	return slices.ContainsFunc(c.isr, func(id kafka.BrokerID) bool { return c.mayLead(id) && sessions.intactSince(id, key, sinceMs) })
}

// updateELR moves replicas that leave the ISR into the ELR if the ISR is below min.insync.replicas. Such replicas hold every committed record.
func (c *partitionChange) updateELR() {
	if !c.rules.elr {
		return
	}
	if len(c.isr) >= c.minISR {
		c.elr = nil
		return
	}
	elr := make([]kafka.BrokerID, 0, len(c.elr)+len(c.old.ISR))
	for _, id := range slices.Concat(c.elr, c.old.ISR) {
		// Apache Kafka would keep a replica that a completed reassignment removed. That replica's log is deleted, so it must not be eligible.
		if id != c.uncleanShutdown && slices.Contains(c.replicas, id) &&
			!slices.Contains(c.isr, id) && !slices.Contains(elr, id) {
			elr = append(elr, id)
		}
	}
	slices.Sort(elr)
	c.elr = elr
}

func (c *partitionChange) elect(r *record.PartitionChangeRecord) {
	leader, unclean := c.electLeader()
	if leader == c.old.Leader {
		return
	}
	r.Leader = leader
	if slices.Contains(c.elr, leader) {
		c.isr = []kafka.BrokerID{leader}
		c.elr = without(c.elr, c.isr)
		if len(c.isr) >= c.minISR && !planted.Is(planted.NeverClearELR) {
			// The new leader can commit records on its own, so the other replicas are no longer eligible. Apache Kafka never reaches this state, because it
			// clears the ELR when min.insync.replicas becomes 1; see clearELR.
			c.elr = nil
		}
	}
	if c.lossy = unclean; unclean {
		r.ISR = []kafka.BrokerID{leader}
		if c.old.Recovery != image.Recovering {
			r.LeaderRecoveryState = int8(image.Recovering)
		}
	}
}

// electLeader returns the new leader, or kafka.NoLeader if no replica is electable, and whether the election may lose data.
func (c *partitionChange) electLeader() (leader kafka.BrokerID, unclean bool) {
	if c.election == electPreferred && len(c.replicas) > 0 && c.validLeader(c.replicas[0]) {
		return c.replicas[0], false
	}
	if c.validLeader(c.successor) {
		return c.successor, false
	}
	if c.validLeader(c.old.Leader) {
		return c.old.Leader, false
	}
	if i := slices.IndexFunc(c.replicas, c.validLeader); i >= 0 {
		return c.replicas[i], false
	}
	if c.protective && !c.recovers() && len(c.replicas) == 1 && c.mayLead(c.replicas[0]) {
		return c.replicas[0], true // no other replica can hold more records, so there is nothing to wait for
	}
	if c.cleanOnly {
		return kafka.NoLeader, false
	}
	if c.mayElectLastKnown() {
		return c.old.LastKnownELR[0], true
	}
	if c.election == electUnclean {
		leader = c.uncleanLeader()
		c.choseUnclean = leader != kafka.NoLeader
		return leader, c.choseUnclean
	}
	return kafka.NoLeader, false
}

// uncleanLeader returns the first electable candidate, or kafka.NoLeader. A replica without an assigned directory is considered last, because it is
// new or its disk was replaced (see directoryAssignment.assign).
func (c *partitionChange) uncleanLeader() kafka.BrokerID {
	leader := kafka.NoLeader
	for _, id := range orOld(c.candidates, c.replicas) {
		switch {
		case !c.mayLead(id):
		case !c.protective || c.directoryOf(id) != kafka.DirectoryUnassigned:
			return id
		case leader == kafka.NoLeader:
			leader = id
		}
	}
	return leader
}

func (c *partitionChange) validLeader(id kafka.BrokerID) bool {
	inSync := slices.Contains(c.isr, id) || len(c.isr) == 0 && slices.Contains(c.elr, id) && !c.needsWitness(id)
	return inSync && c.mayLead(id)
}

// mayElectLastKnown reports whether the last known leader is the only remaining choice. With ELR enabled, a partition whose ISR and ELR are both
// empty falls back to that leader (KIP-966 "balanced recovery"), unless a reassignment has since removed its replica.
func (c *partitionChange) mayElectLastKnown() bool {
	if !c.rules.elr || c.recovers() || len(c.isr) > 0 || len(c.elr) > 0 || len(c.old.LastKnownELR) != 1 {
		return false
	}
	last := c.old.LastKnownELR[0]
	return slices.Contains(c.replicas, last) && c.mayLead(last)
}

func (c *partitionChange) writeELR(r *record.PartitionChangeRecord) {
	if r.ISR != nil || !c.rules.elr { // an unclean election, or ELR was disabled
		c.elr = nil
	}
	if !slices.Equal(c.elr, c.old.ELR) && c.rules.mv.PartitionVersion() >= 2 {
		r.EligibleLeaderReplicas = nonNil(c.elr)
	}
}

// bumpForISRShrink increments the leader epoch when the ISR shrinks, which the replica manager of brokers before 3.6 requires (KAFKA-15021).
// ZooKeeper-mode brokers require it at every metadata.version.
func (c *partitionChange) bumpForISRShrink(r *record.PartitionChangeRecord) {
	if c.rules.mv >= image.MV36IV0 && !c.rules.migratingZk {
		return
	}
	if r.Leader == leaderUnchanged && r.ISR != nil && !containsAll(r.ISR, c.old.ISR) {
		r.Leader = c.old.Leader
	}
}

// writeLastKnownLeader records the leader when a partition loses it, and clears that entry while the partition has a leader. This also clears a last
// known ELR that was written before the recovery manager was disabled and is no longer maintained.
func (c *partitionChange) writeLastKnownLeader(r *record.PartitionChangeRecord) {
	if !c.rules.elr {
		return
	}
	if c.recovers() {
		c.writeLastKnownELR(r)
		return
	}
	switch {
	case slices.Contains(c.old.LastKnownELR, c.diskReplaced):
		r.LastKnownELR = without(c.old.LastKnownELR, []kafka.BrokerID{c.diskReplaced})
	case r.Leader == kafka.NoLeader && c.old.Leader != c.diskReplaced && c.old.Leader != kafka.NoLeader:
		r.LastKnownELR = []kafka.BrokerID{c.old.Leader}
	case (r.Leader >= 0 || c.old.Leader != kafka.NoLeader) && len(c.old.LastKnownELR) > 0:
		r.LastKnownELR = []kafka.BrokerID{}
	}
}

func (c *partitionChange) writeAssignment(r *record.PartitionChangeRecord) {
	moved := len(c.directories) > 0 || !slices.Equal(c.replicas, c.old.Replicas)
	if moved && c.rules.mv >= image.MV37IV2 && len(c.replicas) > 0 {
		if dirs := c.targetDirectories(); !slices.Equal(dirs, currentDirectories(c.old)) {
			r.Directories = dirs
		}
	}
	if len(c.replicas) > 0 && !slices.Equal(c.replicas, c.old.Replicas) {
		r.Replicas = c.replicas
	}
	if !slices.Equal(c.removing, c.old.Removing) {
		r.RemovingReplicas = nonNil(c.removing)
	}
	if !slices.Equal(c.adding, c.old.Adding) {
		r.AddingReplicas = nonNil(c.adding)
	}
}

func (c *partitionChange) targetDirectories() []kafka.DirectoryID {
	dirs := make([]kafka.DirectoryID, len(c.replicas))
	for i, id := range c.replicas {
		dirs[i] = c.directoryOf(id)
	}
	return dirs
}

// directoryOf returns the directory of a replica after the change.
func (c *partitionChange) directoryOf(id kafka.BrokerID) kafka.DirectoryID {
	switch dir, given := c.directories[id]; {
	case given:
		return dir
	case slices.Contains(c.old.Replicas, id):
		return c.old.Directory(id)
	}
	return c.rules.defaultDirectory(id)
}

// currentDirectories returns a partition's directories, one for each replica.
func currentDirectories(p *image.Partition) []kafka.DirectoryID {
	if len(p.Directories) == len(p.Replicas) {
		return p.Directories
	}
	dirs := make([]kafka.DirectoryID, len(p.Replicas))
	for i, id := range p.Replicas {
		dirs[i] = p.Directory(id)
	}
	return dirs
}

// unchanged reports whether a record would change nothing but the partition
// epoch (PartitionChangeBuilder.changeRecordIsNoOp).
func unchanged(r *record.PartitionChangeRecord) bool {
	return r.ISR == nil && r.Leader == leaderUnchanged && r.Replicas == nil && r.RemovingReplicas == nil &&
		r.AddingReplicas == nil && r.LeaderRecoveryState == int8(image.RecoveryNoChange) &&
		r.EligibleLeaderReplicas == nil && r.LastKnownELR == nil && r.Directories == nil
}

// changed returns the state of a partition after a change record, as the fold will compute it (PartitionRegistration.merge). It is needed by a
// decision that changes a partition twice, and by a response that reports the new state.
func changed(p *image.Partition, r *record.PartitionChangeRecord) *image.Partition {
	next := *p
	next.PartitionEpoch++
	next.ISR = orOld(r.ISR, p.ISR)
	next.Replicas = orOld(r.Replicas, p.Replicas)
	next.Removing = orOld(r.RemovingReplicas, p.Removing)
	next.Adding = orOld(r.AddingReplicas, p.Adding)
	next.ELR = orOld(r.EligibleLeaderReplicas, p.ELR)
	next.LastKnownELR = orOld(r.LastKnownELR, p.LastKnownELR)
	if r.Directories != nil {
		next.Directories = r.Directories
	}
	if r.Leader != leaderUnchanged {
		next.Leader = r.Leader
		next.LeaderEpoch++
	}
	if s := image.RecoveryState(r.LeaderRecoveryState); s != image.RecoveryNoChange {
		next.Recovery = s
	}
	return &next
}

// orOld returns a list from a change record, or old if the list is nil, which means "unchanged".
func orOld(ids, old []kafka.BrokerID) []kafka.BrokerID {
	if ids == nil {
		return old
	}
	return ids
}

func without(ids, removed []kafka.BrokerID) []kafka.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kafka.BrokerID) bool { return slices.Contains(removed, id) })
}

func containsAll(set, subset []kafka.BrokerID) bool {
	return !slices.ContainsFunc(subset, func(id kafka.BrokerID) bool { return !slices.Contains(set, id) })
}

// nonNil converts nil to an empty list, because nil means "unchanged" in a change record.
func nonNil(ids []kafka.BrokerID) []kafka.BrokerID {
	if ids == nil {
		return []kafka.BrokerID{}
	}
	return ids
}
