package controller

import (
	"cmp"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// RestoreTopic, a kvorum extension, recreates a deleted topic from the data that the brokers have retained. The topic keeps its ID, which brokers use
// to find its logs and consumer groups use to find their offsets. Epochs continue from their previous values, so that a replica with no log or a
// different log catches up like any replica that was offline. The request also adopts a topic that the metadata has lost, from its stray logs.
func RestoreTopic(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	var t protocol.RestoredTopic
	err := errcode.New(errcode.InvalidRequest, "the request has no valid topic, or the topic does not match the requested name")
	if req.Decode(&t) == nil && t.Name == req.Subject && !t.TopicID.IsZero() {
		err = checkRestored(in, &t)
	}
	guard := in.guardrails()
	var ownership []record.Message
	if err == nil {
		renewDefaultMinISR(in, &t)
		ownership, err = guardRestored(in, guard, &t)
	}
	partitions := len(t.Partitions)
	if old := in.Image.Topic(t.Replace); old != nil {
		partitions += old.PartitionCount()
	}
	if err == nil {
		err = in.mutate(partitions)
	}
	if err != nil {
		res.ErrorCode, res.ErrorMessage = report(err)
		return Decision{Violations: guard.Tallies()}, res
	}
	c := topicCreation{in: in}
	if !t.Replace.IsZero() {
		c.records = append(c.records, message(&record.RemoveTopicRecord{TopicID: t.Replace}))
		c.records = append(c.records, mirrorstate.Deleted(in.Image, in.Image.Topic(t.Replace))...)
		c.records = append(c.records, replication.SuspendRaises(in.Image, t.Replace)...)
	}
	c.records = append(c.records, message(&record.TopicRecord{Name: t.Name, TopicID: t.TopicID}))
	c.addConfigs(t.Name, t.Configs)
	c.records = append(c.records, replication.ResumeRaise(in.Image, t.TopicID, t.Name)...)
	version := in.Image.MetadataVersion().PartitionVersion()
	var elections []PartitionKey
	for i := range t.Partitions {
		p := restoredPartition(in.Image, &t, i, version)
		if t.CompareLogs && canCompareLogs(in, t.Name, p.Replicas) {
			p.Leader, p.ISR = kafka.NoLeader, []kafka.BrokerID{}
			elections = append(elections, PartitionKey{Topic: t.TopicID, Partition: p.PartitionID})
		}
		c.records = append(c.records, record.Message{Record: p, Version: version})
		if offset := t.Partitions[i].ResetOffset; offset > 0 {
			key := statetable.Partition{Topic: t.TopicID, Partition: p.PartitionID}
			c.records = append(c.records, mirrorstate.Resets.Put(key, kafka.ProducerReset{Offset: offset, LeaderEpoch: p.LeaderEpoch}))
		}
	}
	return Decision{Records: append(c.records, ownership...), Atomic: true, Recover: elections, Violations: guard.Tallies()}, res
}

// canCompareLogs reports whether unclean recovery would elect a leader for a new partition without an ISR. Unlike the client, it sees the logs after
// crash recovery, and chooses the committed branch of a fork.
func canCompareLogs(in Input, topic string, replicas []kafka.BrokerID) bool {
	return len(replicas) > 1 && recoveryStrategyOf(in.Image, in.Settings, topic) >= recoveryBalanced &&
		!slices.ContainsFunc(replicas, func(id kafka.BrokerID) bool { return !supportsLogRecovery(in.Image.Broker(id).Features) })
}

// guardRestored checks a restore as the deletion of the replaced topic and the creation of a new one. It returns the records that change their owners.
func guardRestored(in Input, guard *guardrail.Checker, t *protocol.RestoredTopic) (records []record.Message, _ *errcode.Error) {
	if old := in.Image.Topic(t.Replace); old != nil {
		if err := guard.Delete(old.Name); err != nil {
			return nil, err
		}
		records = guard.Deleted(old)
	}
	planned := guardrail.Topic{Name: t.Name, Partitions: len(t.Partitions), ReplicationFactor: len(t.Partitions[0].Replicas), Configs: t.Configs}
	for i := range t.Partitions {
		planned.ReplicationFactor = min(planned.ReplicationFactor, len(t.Partitions[i].Replicas)-len(t.Partitions[i].Removing))
	}
	if err := guard.Create(planned); err != nil {
		return nil, err
	}
	return append(records, guard.Created(planned, t.TopicID)...), nil
}

func checkRestored(in Input, t *protocol.RestoredTopic) *errcode.Error {
	if err := cmp.Or(authorizeRestore(in.Caller, t), checkRestoredResets(in, t)); err != nil {
		return err
	}
	if err := checkRestoredName(in, t); err != nil {
		return err
	}
	if existing := in.Image.Topic(t.TopicID); existing != nil {
		return errcode.New(errcode.TopicAlreadyExists, "A topic with this ID already exists, with the name '%s'.", existing.Name)
	}
	if len(t.Partitions) == 0 || len(t.Partitions) > maxNewPartitions {
		return tooManyPartitions()
	}
	resource := image.Resource{Type: image.ResourceTopic, Name: t.Name}
	for _, key := range sortedKeys(t.Configs) {
		value := t.Configs[key]
		if err := checkConfigWrite(in, resource, key, &value); err != nil {
			return err
		}
	}
	if err := checkZooKeeperConfigs(in, resource, t.Configs, nil); err != nil {
		return err
	}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if len(p.ISR) == 0 || len(p.Directories) != len(p.Replicas) || p.LeaderEpoch+1 <= 0 || p.PartitionEpoch+1 <= 0 {
			return errcode.New(errcode.InvalidReplicaAssignment, "Partition %d has no replica that holds its records.", i)
		}
		for j, id := range p.Replicas {
			if in.Image.Broker(id) == nil || slices.Contains(p.Replicas[:j], id) {
				return errcode.New(errcode.InvalidReplicaAssignment, "Partition %d: broker %d is not registered or is listed more than once.", i, id)
			}
		}
		for _, subset := range [][]kafka.BrokerID{p.ISR, p.Adding, p.Removing} {
			for j, id := range subset {
				if !slices.Contains(p.Replicas, id) || slices.Contains(subset[:j], id) {
					return errcode.New(errcode.InvalidReplicaAssignment, "Partition %d: broker %d is not a replica or is listed more than once.", i, id)
				}
			}
		}
		if len(p.Removing) == len(p.Replicas) {
			return errcode.New(errcode.InvalidReplicaAssignment, "Partition %d: the reassignment removes all replicas.", i)
		}
	}
	return nil
}

// authorizeRestore requires the permissions of the CreateTopics and DeleteTopics requests that have the same effect on the metadata.
func authorizeRestore(c Caller, t *protocol.RestoredTopic) *errcode.Error {
	may := func(operation int8) bool {
		return c.authorized(operation, resourceCluster, kafka.ClusterResource) || c.authorized(operation, resourceTopic, t.Name)
	}
	switch {
	case !may(opCreate):
		return errcode.New(errcode.TopicAuthorizationFailed, "Restoring topic '%s' requires CREATE on the topic.", t.Name)
	case !t.Replace.IsZero() && !may(opDelete):
		return errcode.New(errcode.TopicAuthorizationFailed, "Replacing topic '%s' requires DELETE on the topic.", t.Name)
	}
	return nil
}

// checkRestoredResets applies the conditions of a promotion, because a producer reset outlives the topic, and Apache Kafka ignores it.
func checkRestoredResets(in Input, t *protocol.RestoredTopic) *errcode.Error {
	if !slices.ContainsFunc(t.Partitions, func(p protocol.RestoredPartition) bool { return p.ResetOffset > 0 }) {
		return nil
	}
	if !in.Caller.MayAlterCluster() {
		return errcode.New(errcode.ClusterAuthorizationFailed, "Adopting a former mirror topic requires ALTER on the cluster.")
	}
	for b := range in.Image.Brokers() {
		if !image.HasFeature(b.Features, image.FeatureProducerReset) {
			return errcode.New(errcode.InvalidRequest, "Cannot adopt a former mirror topic: broker %d runs Apache Kafka, or has not started since an upgrade. "+
				"Start the broker with this release, or unregister it.", b.ID)
		}
	}
	return nil
}

// checkRestoredName verifies that the name is unused or belongs to the topic that is being replaced.
func checkRestoredName(in Input, t *protocol.RestoredTopic) *errcode.Error {
	if t.Replace.IsZero() {
		return checkNewTopic(in.Image, t.Name)
	}
	if old := in.Image.TopicByName(t.Name); old == nil || old.ID != t.Replace {
		return errcode.New(errcode.UnknownTopicID, "The topic named '%s' is no longer the topic that the request replaces.", t.Name)
	}
	if !in.Settings.DeleteTopicEnable {
		return codeOnlyError(errcode.TopicDeletionDisabled)
	}
	return mirrorstate.CheckDeletion(in.Image, in.Image.Topic(t.Replace))
}

// restoredPartition returns the record for a restored partition. The leader is the first active replica that holds the records. If there is none, the
// partition has no leader until such a replica returns. Otherwise inactive brokers are removed from the ISR, as after any broker failure, because the
// leader would wait for them.
func restoredPartition(im *image.Image, t *protocol.RestoredTopic, i int, version int16) *record.PartitionRecord {
	from := &t.Partitions[i]
	p := &record.PartitionRecord{
		PartitionID: kafka.PartitionID(i), TopicID: t.TopicID, Replicas: from.Replicas, ISR: from.ISR, Leader: kafka.NoLeader,
		LeaderEpoch: from.LeaderEpoch + 1, PartitionEpoch: from.PartitionEpoch + 1, AddingReplicas: from.Adding, RemovingReplicas: from.Removing,
	}
	inactive := func(id kafka.BrokerID) bool { return !im.Broker(id).Active() }
	if running := slices.DeleteFunc(slices.Clone(from.ISR), inactive); len(running) > 0 {
		p.ISR = running
	}
	for j, id := range from.Replicas {
		b := im.Broker(id)
		if p.Leader == kafka.NoLeader && slices.Contains(from.ISR, id) && b.Active() {
			p.Leader = id
		}
		if version >= 1 {
			directory := from.Directories[j]
			if !slices.Contains(b.Directories, directory) {
				directory = defaultDirectory(im, id)
			}
			p.Directories = append(p.Directories, directory)
		}
	}
	return p
}
