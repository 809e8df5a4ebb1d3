package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// AlterPartition handles the ISR and leader recovery state changes that a partition leader requests (AlterPartition v2-v3;
// ReplicationControlManager.alterPartition). The response covers every partition in the request, because the broker would otherwise retry forever.
// The decision is not atomic: its records may be split across batches.
func AlterPartition(in Input, req *kmsg.AlterPartitionRequest) (Decision, *kmsg.AlterPartitionResponse) {
	resp := kmsg.NewPtrAlterPartitionResponse()
	resp.Version = req.Version
	sender, err := checkBrokerEpoch(in.Image, kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(req.BrokerEpoch))
	if err != nil {
		resp.ErrorCode = int16(err.Code)
		return Decision{}, resp
	}
	pass := newPartitionPass(in)
	for i := range req.Topics {
		requested := &req.Topics[i]
		result := kmsg.NewAlterPartitionResponseTopic()
		result.TopidID = requested.TopicID
		topic := in.Image.Topic(requested.TopicID)
		for j := range requested.Partitions {
			result.Partitions = append(result.Partitions, pass.alterPartition(sender.ID, topic, &requested.Partitions[j], req.Version))
		}
		resp.Topics = append(resp.Topics, result)
	}
	return pass.decision(), resp
}

// OnlyExpandsISRs reports whether records do nothing but enlarge ISRs that already have at least two members and min.insync.replicas members. No write waits
// for such a change.
func OnlyExpandsISRs(in Input, records []record.Message) bool {
	var topic *image.Topic
	floor := 0
	for _, m := range records {
		r, ok := m.Record.(*record.PartitionChangeRecord)
		if !ok || r.Leader != leaderUnchanged || r.Replicas != nil {
			return false
		}
		if topic == nil || topic.ID != r.TopicID {
			if topic = in.Image.Topic(r.TopicID); topic == nil {
				return false
			}
			floor = max(2, minInSyncReplicas(in.Image, in.Settings, topic.Name))
		}
		if p := topic.Partition(r.PartitionID); p == nil || len(p.ISR) < floor || len(r.ISR) <= len(p.ISR) {
			return false
		}
	}
	return true
}

// memberEpoch is a member of a proposed ISR, with the broker epoch that the leader last saw for it. kafka.NoBrokerEpoch matches any epoch.
type memberEpoch struct {
	id    kafka.BrokerID
	epoch kafka.BrokerEpoch
}

// proposedISR returns the ISR in a request. Broker epochs were added in v3 (KIP-903).
func proposedISR(requested *kmsg.AlterPartitionRequestTopicPartition, version int16) []memberEpoch {
	var out []memberEpoch
	if version >= 3 {
		for _, m := range requested.NewEpochISR {
			out = append(out, memberEpoch{kafka.BrokerID(m.BrokerID), kafka.BrokerEpoch(m.BrokerEpoch)})
		}
		return out
	}
	for _, id := range requested.NewISR {
		out = append(out, memberEpoch{kafka.BrokerID(id), kafka.NoBrokerEpoch})
	}
	return out
}

func (p *partitionPass) alterPartition(sender kafka.BrokerID, topic *image.Topic, requested *kmsg.AlterPartitionRequestTopicPartition,
	version int16) kmsg.AlterPartitionResponseTopicPartition {
	result := kmsg.NewAlterPartitionResponseTopicPartition()
	result.Partition = requested.Partition
	if topic == nil {
		result.ErrorCode = int16(errcode.UnknownTopicID)
		return result
	}
	ref := partitionRef{topic, kafka.PartitionID(requested.Partition)}
	part := topic.Partition(ref.id)
	if part != nil {
		part = p.current(ref, part)
	}
	isr := proposedISR(requested, version)
	if code := p.checkAlter(sender, part, requested, isr); code != errcode.None {
		result.ErrorCode = int16(code)
		return result
	}
	if protocol.RequestsHandover(requested) {
		result.ErrorCode = int16(p.handOver(ref, part))
		return result
	}
	c := p.change(ref, part)
	c.isr, c.mayComplete = memberIDs(isr), true
	c.recovery = image.RecoveryState(requested.LeaderRecoveryState)
	p.allowUnclean(c)
	if r := p.apply(ref, c); r != nil {
		if r.Leader != leaderUnchanged && r.Leader != sender {
			// The new ISR completed a reassignment that moves leadership to another broker. The old leader must learn of that from the metadata log, so the
			// response is an error even though the change is written.
			result.ErrorCode = int16(errcode.NewLeaderElected)
			return result
		}
		part = changed(part, r)
	}
	result.LeaderID, result.LeaderEpoch = int32(part.Leader), int32(part.LeaderEpoch)
	result.PartitionEpoch, result.LeaderRecoveryState = int32(part.PartitionEpoch), int8(part.Recovery)
	for _, id := range part.ISR {
		result.ISR = append(result.ISR, int32(id))
	}
	return result
}

// handOver replaces the leader, and leaves the ISR unchanged.
func (p *partitionPass) handOver(ref partitionRef, part *image.Partition) errcode.Code {
	c := p.change(ref, part)
	if c.successor = p.nextLeader(c, part); c.successor == kafka.NoLeader {
		return errcode.EligibleLeadersNotAvailable
	}
	p.apply(ref, c)
	return errcode.NewLeaderElected
}

// nextLeader returns the next healthy in-sync replica after the leader, or kafka.NoLeader. Corrupt leaders that resign in turn therefore reach every replica.
func (p *partitionPass) nextLeader(c *partitionChange, part *image.Partition) kafka.BrokerID {
	at := slices.Index(part.Replicas, part.Leader)
	for i := 1; i < len(part.Replicas); i++ {
		if id := part.Replicas[(at+i)%len(part.Replicas)]; c.validLeader(id) && !p.faults.Silent[id] && !p.impaired(part, id) {
			return id
		}
	}
	return kafka.NoLeader
}

func memberIDs(members []memberEpoch) []kafka.BrokerID {
	ids := make([]kafka.BrokerID, len(members))
	for i, m := range members {
		ids[i] = m.id
	}
	return ids
}

// checkAlter applies the rules of validateAlterPartitionData in the same order. If the leader has a higher epoch than this controller knows, the
// result is NOT_CONTROLLER, so that the leader looks for the active controller.
func (p *partitionPass) checkAlter(sender kafka.BrokerID, part *image.Partition, requested *kmsg.AlterPartitionRequestTopicPartition,
	isr []memberEpoch) errcode.Code {
	if part == nil {
		return errcode.UnknownTopicOrPartition
	}
	leaderEpoch, partitionEpoch := kafka.LeaderEpoch(requested.LeaderEpoch), kafka.PartitionEpoch(requested.PartitionEpoch)
	recovery := image.RecoveryState(requested.LeaderRecoveryState)
	ids := memberIDs(isr)
	switch {
	case leaderEpoch > part.LeaderEpoch || partitionEpoch > part.PartitionEpoch:
		return errcode.NotController
	case leaderEpoch < part.LeaderEpoch:
		return errcode.FencedLeaderEpoch
	case sender != part.Leader:
		return errcode.InvalidRequest
	case partitionEpoch < part.PartitionEpoch && !planted.Is(planted.IgnorePartitionEpoch):
		return errcode.InvalidUpdateVersion
	case protocol.RequestsHandover(requested):
		return errcode.None
	case len(ids) == 0 || len(ids) > len(part.Replicas) || hasDuplicates(ids) || !containsAll(part.Replicas, ids) || !slices.Contains(ids, part.Leader):
		return errcode.InvalidRequest
	case recovery != image.Recovered && recovery != image.Recovering:
		return errcode.InvalidRequest
	case recovery == image.Recovering && len(ids) > 1:
		return errcode.InvalidRequest
	case recovery == image.Recovering && part.Recovery == image.Recovered:
		return errcode.InvalidRequest
	case slices.ContainsFunc(isr, p.ineligible), p.addsUnreportedDisk(part, ids):
		return errcode.IneligibleReplica
	}
	return errcode.None
}

// ineligible reports whether a broker must not join an ISR, because it is not active or because it has restarted since the leader last saw its broker
// epoch.
func (p *partitionPass) ineligible(m memberEpoch) bool {
	b := p.img.Broker(m.id)
	return !b.Active() && !planted.Is(planted.AdmitFenced) || m.epoch != kafka.NoBrokerEpoch && m.epoch != b.Epoch && !planted.Is(planted.IgnoreBrokerEpochs)
}

// addsUnreportedDisk reports whether an ISR adds a kvorum replica that has yet to report its new directory. That report would remove it from the ISR again.
func (p *partitionPass) addsUnreportedDisk(part *image.Partition, isr []kafka.BrokerID) bool {
	return slices.ContainsFunc(without(isr, part.ISR), func(id kafka.BrokerID) bool {
		b, dir := p.img.Broker(id), part.Directory(id)
		return b != nil && supportsLogRecovery(b.Features) && dir != kafka.DirectoryLost && !b.HasDirectory(dir)
	})
}

func hasDuplicates(ids []kafka.BrokerID) bool {
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			return true
		}
	}
	return false
}
