package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// CreatePartitions handles a CreatePartitions request (key 37, versions 0 to 3), which adds partitions to existing topics
// (ReplicationControlManager.createPartitions).
func CreatePartitions(in Input, req *kmsg.CreatePartitionsRequest) (Decision, *kmsg.CreatePartitionsResponse) {
	res := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	count := make(map[string]int, len(req.Topics))
	for i := range req.Topics {
		count[req.Topics[i].Topic]++
	}
	var records []record.Message
	guard := in.guardrails()
	for i := range req.Topics {
		topic := &req.Topics[i]
		if count[topic.Topic] == 0 {
			continue // a duplicate that already has a result
		}
		var err *errcode.Error
		switch {
		case count[topic.Topic] > 1:
			err = errcode.New(errcode.InvalidRequest, "Duplicate topic name.")
		case !in.Caller.authorized(opAlter, resourceTopic, topic.Topic):
			err = codeOnlyError(errcode.TopicAuthorizationFailed)
		default:
			if err = mirrorstate.CheckNewPartitions(in.Image, in.Image.TopicByName(topic.Topic)); err == nil {
				records, err = addPartitions(in, guard, topic, records)
			}
		}
		count[topic.Topic] = 0
		r := kmsg.NewCreatePartitionsResponseTopic()
		r.Topic = topic.Topic
		r.ErrorCode, r.ErrorMessage = report(err)
		res.Topics = append(res.Topics, r)
	}
	if req.ValidateOnly {
		return Decision{}, res
	}
	return Decision{Records: records, Atomic: true, Violations: guard.Tallies()}, res
}

// addPartitions appends the records for one topic's new partitions to records.
func addPartitions(in Input, guard *guardrail.Checker, req *kmsg.CreatePartitionsRequestTopic,
	records []record.Message) ([]record.Message, *errcode.Error) {
	topic := in.Image.TopicByName(req.Topic)
	if topic == nil {
		return records, codeOnlyError(errcode.UnknownTopicOrPartition)
	}
	if err := protectRemoteMetadata(in.Image, topic.Name, "add partitions to"); err != nil {
		return records, err
	}
	have := topic.PartitionCount()
	switch {
	case int(req.Count) == have:
		return records, errcode.New(errcode.InvalidPartitions, "Topic already has %d partition(s).", have)
	case int(req.Count) < have:
		return records, errcode.New(errcode.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", req.Topic, have, req.Count)
	}
	more := int(req.Count) - have
	if req.Assignment != nil && len(req.Assignment) != more {
		return records, errcode.New(errcode.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", more, len(req.Assignment))
	}
	assigned, err := assignMore(in, req, topic, more)
	if err != nil {
		return records, err
	}
	if len(records)+more > maxNewPartitions || len(assigned[0])*more > maxNewReplicas {
		return records, tooManyPartitions()
	}
	if err := checkListLimit(int(req.Count), "partitions of one topic"); err != nil {
		return records, err
	}
	if err := checkZooKeeperAssignment(in, topic, assigned); err != nil {
		return records, err
	}
	if err := guard.Grow(topic, int(req.Count)); err != nil {
		return records, err
	}
	if err := in.mutate(more); err != nil {
		return records, err
	}
	records = appendNewPartitions(records, in.Image, topic.ID, kafka.PartitionID(have), assigned)
	return append(records, guard.Grown(topic, int(req.Count))...), nil
}

// assignMore assigns replicas to a topic's new partitions, using the replication factor of the topic's first partition.
func assignMore(in Input, req *kmsg.CreatePartitionsRequestTopic, topic *image.Topic, more int) ([][]kafka.BrokerID, *errcode.Error) {
	factor := 0
	for _, p := range topic.Partitions() {
		// Apache Kafka also counts the replicas that a reassignment removes, so a client's own assignment may have that size.
		if factor = len(p.Replicas); len(req.Assignment) == 0 || len(req.Assignment[0].Replicas) != factor {
			factor -= len(p.Removing)
		}
		break
	}
	if req.Assignment == nil {
		usable := usableBrokers(in.Image)
		if more > maxNewPartitions || factor <= len(usable) && more*factor > maxNewReplicas {
			return nil, tooManyPartitions()
		}
		return placeReplicas(in.Rand, usable, more, factor)
	}
	assigned := make([][]kafka.BrokerID, 0, len(req.Assignment))
	for i, a := range req.Assignment {
		replicas, err := checkManualReplicas(in.Image, int32(topic.PartitionCount()+i), a.Replicas, factor)
		if err != nil {
			return nil, err
		}
		assigned = append(assigned, replicas)
	}
	return assigned, nil
}
