package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

const (
	// maxElections limits one pass of automatic elections so that it does not block the controller. The next pass follows immediately
	// (QuorumController.MAX_ELECTIONS_PER_IMBALANCE).
	maxElections = 1000
	// maxUserRecords limits the number of records that one user request may generate (QuorumController.MAX_RECORDS_PER_USER_OP).
	maxUserRecords = 10_000
)

// The election types in a request (ElectionType).
const (
	electionPreferred int8 = 0
	electionUnclean   int8 = 1
)

// ElectLeaders performs the requested elections: preferred elections, or unclean elections for leaderless partitions (ElectLeaders v0-v2;
// ReplicationControlManager.electLeaders). If the request has no topic list, it covers all partitions and omits from the response those that need no
// election. The decision is not atomic.
func ElectLeaders(in Input, req *kmsg.ElectLeadersRequest) (Decision, *kmsg.ElectLeadersResponse) {
	resp := kmsg.NewPtrElectLeadersResponse()
	resp.Version = req.Version
	reject := func(err *errcode.Error) (Decision, *kmsg.ElectLeadersResponse) {
		resp.ErrorCode, resp.Topics = int16(err.Code), nil
		return Decision{}, resp
	}
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return reject(err)
	}
	if req.ElectionType != electionPreferred && req.ElectionType != electionUnclean {
		return reject(errcode.New(errcode.InvalidRequest, "Unknown election type %d", req.ElectionType))
	}
	pass := newPartitionPass(in)
	if req.Topics == nil {
		for topic := range in.Image.TopicsByName("") {
			resp.Topics = append(resp.Topics, pass.electAll(in, topic, req.ElectionType))
		}
	}
	for _, requested := range req.Topics {
		result := kmsg.NewElectLeadersResponseTopic()
		result.Topic = requested.Topic
		for _, id := range requested.Partitions {
			err := pass.electLeader(in, in.Image.TopicByName(requested.Topic), requested.Topic, kafka.PartitionID(id), req.ElectionType)
			result.Partitions = append(result.Partitions, electionResult(id, err))
		}
		resp.Topics = append(resp.Topics, result)
	}
	if len(pass.records)-pass.lossRecords > maxUserRecords {
		return reject(errcode.New(errcode.PolicyViolation, "Unable to perform excessively large batch operation."))
	}
	return pass.decision(), resp
}

func (p *partitionPass) electAll(in Input, topic *image.Topic, kind int8) kmsg.ElectLeadersResponseTopic {
	result := kmsg.NewElectLeadersResponseTopic()
	result.Topic = topic.Name
	for id := range topic.Partitions() {
		err := p.electLeader(in, topic, topic.Name, id, kind)
		if err == nil || err.Code != errcode.ElectionNotNeeded {
			result.Partitions = append(result.Partitions, electionResult(int32(id), err))
		}
	}
	return result
}

func electionResult(id int32, err *errcode.Error) kmsg.ElectLeadersResponseTopicPartition {
	result := kmsg.NewElectLeadersResponseTopicPartition()
	result.Partition = id
	result.ErrorCode, result.ErrorMessage = report(err)
	return result
}

func (p *partitionPass) electLeader(in Input, topic *image.Topic, name string, id kafka.PartitionID, kind int8) *errcode.Error {
	if topic == nil {
		return errcode.New(errcode.UnknownTopicOrPartition, "No such topic as %s", name)
	}
	part := topic.Partition(id)
	if part == nil {
		return errcode.New(errcode.UnknownTopicOrPartition, "No such partition as %s-%d", name, id)
	}
	ref := partitionRef{topic, id}
	part = p.current(ref, part)
	if kind == electionPreferred && hasPreferredLeader(part) || kind == electionUnclean && part.Leader != kafka.NoLeader {
		return defaultError(errcode.ElectionNotNeeded)
	}
	c := p.change(ref, part)
	if p.mayPrefer(part) {
		c.election = electPreferred
	}
	if kind == electionUnclean {
		c.electBest(in.Image, reportsFor(in, ref.key(), part, c.mayLead)) // the operator has accepted the risk of data loss
	}
	if p.apply(ref, c) == nil {
		if kind == electionPreferred {
			return defaultError(errcode.PreferredLeaderNotAvailable)
		}
		return defaultError(errcode.EligibleLeadersNotAvailable)
	}
	return nil
}

// mayPrefer reports whether the preferred replica is free of faults. AvoidFaults would otherwise undo its election.
func (p *partitionPass) mayPrefer(part *image.Partition) bool {
	return len(part.Replicas) > 0 && !p.impaired(part, part.Replicas[0])
}

func hasPreferredLeader(p *image.Partition) bool {
	return len(p.Replicas) > 0 && p.Leader == p.Replicas[0]
}

// BalanceLeaders moves leadership back to the preferred replicas (auto.leader.rebalance.enable), for at most maxElections partitions. If more is
// true, some may remain, and the caller should call it again once the records are folded. It skips brokers for which stable returns false.
// The decision is not atomic.
func BalanceLeaders(in Input, stable func(kafka.BrokerID) bool) (decision Decision, more bool) {
	pass := newPartitionPass(in)
	for ref, part := range partitionsOf(in.Image, kafka.NoLeader) {
		if hasPreferredLeader(part) || !pass.mayPrefer(part) || !stable(part.Replicas[0]) {
			continue
		}
		if len(pass.records) >= maxElections {
			return pass.decision(), true
		}
		c := pass.change(ref, part)
		c.election = electPreferred
		pass.apply(ref, c)
	}
	return pass.decision(), false
}

// ElectUnclean performs every possible election for leaderless partitions, up to maxElections, and lists the partitions that unclean recovery could
// help. The event loop calls it periodically, when the controller becomes active, after the copy from ZooKeeper, and after a decision for which
// EnablesElections is true. The decision is not atomic.
func ElectUnclean(in Input) (decision Decision, more bool) { return ElectDeferred(in, kafka.NoLeader) }

// EnablesElections reports whether a decision changes the rules for partitions that it does not itself change, so that
// some of them may be able to get a leader now.
func EnablesElections(d Decision) bool {
	return !d.KeepsElectionRules && slices.ContainsFunc(d.Records, func(m record.Message) bool {
		switch r := m.Record.(type) {
		case *record.ConfigRecord:
			return r.Name == "unclean.leader.election.enable" || r.Name == "unclean.recovery.strategy"
		case *record.RegisterBrokerRecord, *record.UnregisterBrokerRecord, *record.FeatureLevelRecord:
			return true // a broker's directories and features determine whether its replicas can be elected or compared
		}
		return false
	})
}

// UncleanElections returns the number of elections among records that may have lost data. The records apply to the image before.
func UncleanElections(before *image.Image, records []record.Message) (n int64) {
	for _, m := range records {
		if r, ok := m.Record.(*record.PartitionChangeRecord); ok && r.Leader >= 0 && electsUncleanly(before.Topic(r.TopicID), r) {
			n++
		}
	}
	return n
}

func electsUncleanly(topic *image.Topic, r *record.PartitionChangeRecord) bool {
	if r.LeaderRecoveryState == int8(image.Recovering) {
		return true
	}
	if topic == nil {
		return false
	}
	// The record does not repeat the state of a partition that is already recovering.
	old := topic.Partition(r.PartitionID)
	return old != nil && old.Recovery == image.Recovering && r.LeaderRecoveryState != int8(image.Recovered) &&
		!slices.Contains(old.ISR, r.Leader) && !slices.Contains(old.ELR, r.Leader)
}
