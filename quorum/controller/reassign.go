package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// AlterPartitionReassignments starts, replaces or, if there is no target, cancels partition reassignments (AlterPartitionReassignments v0-v1;
// KIP-455, and KIP-860 for v1). A reassignment first adds the new replicas. The partition change that finds all target replicas in the ISR then
// completes it (partitionChange.completeReassignment). Errors are reported per partition. The changes for the other partitions are written
// atomically. A request that removes a replica immediately is deferred until the remaining ISR is confirmed (see isrConfirmed).
func AlterPartitionReassignments(in Input, req *kmsg.AlterPartitionAssignmentsRequest) (Decision, *kmsg.AlterPartitionAssignmentsResponse) {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.Version = req.Version
	mayResize := req.Version < 1 || req.AllowReplicationFactorChange
	resp.AllowReplicationFactorChange = mayResize
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		resp.ErrorCode, resp.ErrorMessage = report(err)
		return Decision{}, resp
	}
	pass, guard := newPartitionPass(in), in.guardrails()
	for i := range req.Topics {
		requested := &req.Topics[i]
		result := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		result.Topic = requested.Topic
		topic := in.Image.TopicByName(requested.Topic)
		few := false
		for j := range requested.Partitions {
			done := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			done.Partition = requested.Partitions[j].Partition
			err := guardReassignment(guard, topic, &requested.Partitions[j])
			var c *partitionChange
			if err == nil {
				c, err = pass.reassign(topic, requested.Topic, &requested.Partitions[j], mayResize)
			}
			if err == nil && c.reliesOnISR() && !c.isrConfirmed(in.Sessions, in.ReceivedMs) {
				return Decision{Deferred: errcode.New(errcode.RequestTimedOut, "No reassignment was changed, because none of the remaining in-sync replicas "+
					"%v of %s:%d was confirmed in time. These brokers may be down or starting, or their log may be damaged. "+
					"Check them, or retry with a longer timeout.", c.isr, topic.Name, c.id)}, resp
			}
			few = few || err == nil && choosesFewReplicas(in.Image, c.old, requested.Partitions[j].Replicas)
			done.ErrorCode, done.ErrorMessage = report(err)
			result.Partitions = append(result.Partitions, done)
		}
		if few {
			pass.keepFewReplicas(in, topic)
		}
		resp.Topics = append(resp.Topics, result)
	}
	return Decision{Records: pass.records, Recover: pass.recover, Atomic: true, Violations: guard.Tallies()}, resp
}

// reliesOnISR reports whether a change removes a replica that unclean recovery would consider if the remaining in-sync replicas had lost records.
func (c *partitionChange) reliesOnISR() bool {
	return c.recovers() && !containsAll(c.replicas, c.old.Replicas) && slices.ContainsFunc(c.isr, c.mayLead)
}

// reassign applies the request for one partition and returns the change.
func (p *partitionPass) reassign(topic *image.Topic, name string, requested *kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	mayResize bool) (*partitionChange, *errcode.Error) {
	if topic == nil {
		return nil, errcode.New(errcode.UnknownTopicOrPartition, "Unable to find a topic named %s.", name)
	}
	ref := partitionRef{topic, kafka.PartitionID(requested.Partition)}
	part := topic.Partition(ref.id)
	if part == nil {
		return nil, errcode.New(errcode.UnknownTopicOrPartition, "Unable to find partition %s:%d.", name, requested.Partition)
	}
	if len(p.records) >= maxUserRecords {
		return nil, errcode.New(errcode.PolicyViolation, "Unable to perform excessively large batch operation.")
	}
	part = p.current(ref, part)
	c := p.change(ref, part)
	var err *errcode.Error
	if requested.Replicas == nil {
		err = p.cancelReassignment(ref, c)
	} else {
		err = p.beginReassignment(c, requested.Replicas, mayResize)
	}
	if err == nil {
		p.apply(ref, c)
	}
	return c, err
}

// beginReassignment validates and sets the target replicas of a client's request (changePartitionReassignment).
func (p *partitionPass) beginReassignment(c *partitionChange, ids []int32, mayResize bool) *errcode.Error {
	uncordoned := func(id int32) bool {
		b := p.img.Broker(kafka.BrokerID(id))
		return b != nil && !allCordoned(b)
	}
	current := c.old.Replicas
	if !slices.ContainsFunc(ids, uncordoned) {
		current = nil // As in Apache Kafka, a reassignment must not leave the partition only on cordoned brokers.
	}
	target, err := manualReplicas(p.img, ids, -1, current)
	if err != nil {
		return err
	}
	if present := len(without(c.old.Replicas, c.old.Removing)); !mayResize && present != len(target) {
		return errcode.New(errcode.InvalidReplicationFactor, "The replication factor is changed from %d to %d", present, len(target))
	}
	c.reassignTo(target)
	c.mayComplete = true
	return nil
}

// reassignTo sets the target replicas. Replicas that are being removed are kept until the new ones are in sync.
func (c *partitionChange) reassignTo(target []kafka.BrokerID) {
	dropped, added := without(c.old.Replicas, target), without(target, c.old.Replicas)
	slices.Sort(dropped)
	slices.Sort(added)
	// Apache Kafka keeps the earlier list if nothing is dropped, and then removes replicas that the new target includes.
	c.replicas, c.removing = slices.Concat(target, dropped), dropped
	// An empty list does not overwrite the list from an earlier reassignment, so that a cancellation can still identify the replicas that are not
	// original.
	if len(added) > 0 {
		c.adding = added
	}
}

// cancelReassignment restores the replicas from before the reassignment (PartitionReassignmentRevert). If the ISR contains only new replicas, the
// first original replica becomes the ISR. That loses data, so it is permitted only for a topic that allows unclean elections.
func (p *partitionPass) cancelReassignment(ref partitionRef, c *partitionChange) *errcode.Error {
	if !c.old.Reassigning() {
		return codeOnlyError(errcode.NoReassignmentInProgress)
	}
	c.replicas, c.isr = without(c.old.Replicas, c.old.Adding), without(c.old.ISR, c.old.Adding)
	c.removing, c.adding = nil, nil
	if len(c.replicas) == 0 {
		return errcode.New(errcode.InvalidReplicaAssignment, "Invalid replica assignment: addingReplicas contains all replicas.")
	}
	// Without ELR, the last member stays in the ISR while its broker is down. It may return with a shorter log than a new replica.
	lastMemberDown := c.recovers() && len(c.old.Adding) > 0 && !slices.ContainsFunc(c.isr, c.mayLead)
	if (len(c.isr) == 0 || lastMemberDown) && (!p.topic.unclean || c.recovers() && c.strategy != recoveryAggressive) {
		return errcode.New(errcode.InvalidReplicaAssignment, "Unable to revert partition assignment for %s:%d because "+
			"it would require an unclean leader election.", ref.topic.Name, ref.id)
	}
	if len(c.isr) == 0 {
		// If logs are compared, the ISR stays empty and a recovery elects the best of the original replicas.
		if c.mayEmptyISR = c.recovers(); !c.mayEmptyISR {
			c.isr = c.replicas[:1:1]
		}
	}
	p.allowUnclean(c)
	return nil
}

// ListPartitionReassignments lists the ongoing reassignments of the requested topics, or of all topics (ListPartitionReassignments v0).
func ListPartitionReassignments(in Input, req *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	resp.Version = req.Version
	if err := in.Caller.authorizeCluster(opDescribe); err != nil {
		resp.ErrorCode, resp.ErrorMessage = report(err)
		return resp
	}
	if req.Topics == nil {
		for topic := range in.Image.TopicsByName("") {
			resp.Topics = appendOngoing(resp.Topics, topic, reassigning(topic))
		}
	}
	for _, requested := range req.Topics {
		if topic := in.Image.TopicByName(requested.Topic); topic != nil {
			resp.Topics = appendOngoing(resp.Topics, topic, requested.Partitions)
		}
	}
	return resp
}

// reassigning lists the partitions of a topic that are being reassigned.
func reassigning(topic *image.Topic) []int32 {
	var ids []int32
	for id, part := range topic.Partitions() {
		if part.Reassigning() {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

// appendOngoing appends the ongoing reassignments among the given partitions of a topic. A topic that has none is omitted.
func appendOngoing(to []kmsg.ListPartitionReassignmentsResponseTopic, topic *image.Topic, ids []int32) []kmsg.ListPartitionReassignmentsResponseTopic {
	result := kmsg.NewListPartitionReassignmentsResponseTopic()
	result.Topic = topic.Name
	for _, n := range ids {
		id := kafka.PartitionID(n)
		if part := topic.Partition(id); part != nil && part.Reassigning() {
			result.Partitions = append(result.Partitions, ongoingReassignment(id, part))
		}
	}
	if len(result.Partitions) == 0 {
		return to
	}
	return append(to, result)
}

func ongoingReassignment(id kafka.PartitionID, part *image.Partition) kmsg.ListPartitionReassignmentsResponseTopicPartition {
	result := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
	result.Partition = int32(id)
	result.Replicas, result.AddingReplicas, result.RemovingReplicas = kafka.Int32s(part.Replicas), kafka.Int32s(part.Adding), kafka.Int32s(part.Removing)
	return result
}
