package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/protocol/errcode"
)

// DeleteTopics handles a DeleteTopics request (key 20, versions 1 to 6). Topics are identified by name or, from version 6, by ID
// (ControllerApis.deleteTopics). As in Apache Kafka, the results are shuffled so that their order reveals nothing about topics that the caller is not
// authorized to see.
func DeleteTopics(in Input, req *kmsg.DeleteTopicsRequest) (Decision, *kmsg.DeleteTopicsResponse) {
	d := topicDeletion{in: in, guard: in.guardrails(), res: req.ResponseKind().(*kmsg.DeleteTopicsResponse)}
	d.res.Topics = slices.Grow(d.res.Topics, len(req.TopicNames)+len(req.Topics))
	if !in.Settings.DeleteTopicEnable {
		d.rejectAll(req)
		return Decision{}, d.res
	}
	d.all = in.Caller.authorized(opDelete, resourceCluster, kafka.ClusterResource)
	names, ids := d.collect(req)
	chosen := make(map[kafka.TopicID]bool)
	var order []kafka.TopicID
	for _, id := range ids {
		if d.admitID(id) {
			chosen[id] = true
			order = append(order, id)
		}
	}
	for _, name := range names {
		id, ok := d.admitName(name)
		switch {
		case !ok:
		case d.duplicateIDs[id] || chosen[id]:
			// The same topic was specified by both ID and name. It is safe to reveal that to a caller that may delete it.
			chosen[id] = false
			d.duplicateIDs[id] = true
			d.addResult(&name, id, errcode.New(errcode.InvalidRequest,
				"The provided topic name maps to an ID that was already supplied."))
		default:
			chosen[id] = true
			order = append(order, id)
		}
	}
	for _, id := range order {
		if chosen[id] {
			d.remove(in.Image.Topic(id))
		}
	}
	d.records = append(d.records, replication.SuspendRaises(in.Image, d.removed...)...)
	in.Rand.Shuffle(len(d.res.Topics), func(i, j int) {
		d.res.Topics[i], d.res.Topics[j] = d.res.Topics[j], d.res.Topics[i]
	})
	return Decision{Records: d.records, Atomic: true, Violations: d.guard.Tallies()}, d.res
}

// topicDeletion collects the outcome of one DeleteTopics request.
type topicDeletion struct {
	in           Input
	guard        *guardrail.Checker
	res          *kmsg.DeleteTopicsResponse
	records      []record.Message
	removed      []kafka.TopicID
	all          bool // the caller may delete every topic
	duplicateIDs map[kafka.TopicID]bool
}

func (d *topicDeletion) remove(topic *image.Topic) {
	err := protectRemoteMetadata(d.in.Image, topic.Name, "delete")
	if err == nil {
		err = mirrorstate.CheckDeletion(d.in.Image, topic)
	}
	if err == nil {
		err = d.guard.Delete(topic.Name)
	}
	if err == nil {
		err = d.in.mutate(topic.PartitionCount())
	}
	if err == nil {
		d.records = append(d.records, message(&record.RemoveTopicRecord{TopicID: topic.ID}))
		d.records = append(d.records, d.guard.Deleted(topic)...)
		d.records = append(d.records, mirrorstate.Deleted(d.in.Image, topic)...)
		d.removed = append(d.removed, topic.ID)
	}
	d.addResult(&topic.Name, topic.ID, err)
}

func (d *topicDeletion) addResult(name *string, id kafka.TopicID, err *errcode.Error) {
	t := kmsg.NewDeleteTopicsResponseTopic()
	t.TopicID = id
	if name != nil {
		text := *name
		t.Topic = &text
	}
	t.ErrorCode, t.ErrorMessage = report(err)
	d.res.Topics = append(d.res.Topics, t)
}

// rejectAll rejects every topic because delete.topic.enable is false. Clients below version 3 do not know TOPIC_DELETION_DISABLED.
func (d *topicDeletion) rejectAll(req *kmsg.DeleteTopicsRequest) {
	err := codeOnlyError(errcode.TopicDeletionDisabled)
	if req.Version < 3 {
		err = codeOnlyError(errcode.InvalidRequest)
	}
	for _, name := range req.TopicNames {
		d.addResult(&name, kafka.ZeroUUID, err)
	}
	for _, t := range req.Topics {
		d.addResult(t.Topic, t.TopicID, err)
	}
}

// collect returns the names and IDs that appear exactly once in the request, and adds an error result for all other entries.
func (d *topicDeletion) collect(req *kmsg.DeleteTopicsRequest) (names []string, ids []kafka.TopicID) {
	d.duplicateIDs = make(map[kafka.TopicID]bool)
	byName, byID := make(map[string]int), make(map[kafka.TopicID]int)
	for _, name := range req.TopicNames {
		byName[name]++
		names = append(names, name)
	}
	for _, t := range req.Topics {
		id := kafka.TopicID(t.TopicID)
		switch {
		case t.Topic == nil && id.IsZero():
			d.addResult(nil, id, errcode.New(errcode.InvalidRequest, "Neither topic name nor id were specified."))
		case t.Topic == nil:
			byID[id]++
			ids = append(ids, id)
		case id.IsZero():
			byName[*t.Topic]++
			names = append(names, *t.Topic)
		default:
			d.addResult(t.Topic, id, errcode.New(errcode.InvalidRequest, "You may not specify both topic name and topic id."))
		}
	}
	names = uniqueKeys(names, byName, func(name string) {
		d.addResult(&name, kafka.ZeroUUID, errcode.New(errcode.InvalidRequest, "Duplicate topic name."))
	})
	ids = uniqueKeys(ids, byID, func(id kafka.TopicID) {
		d.duplicateIDs[id] = true
		d.addResult(nil, id, errcode.New(errcode.InvalidRequest, "Duplicate topic id."))
	})
	return names, ids
}

// uniqueKeys returns the keys whose count is 1, and calls onDuplicate once for each repeated key. It modifies counts.
func uniqueKeys[K comparable](keys []K, counts map[K]int, onDuplicate func(K)) []K {
	kept := keys[:0]
	for _, k := range keys {
		switch n := counts[k]; {
		case n == 1:
			kept = append(kept, k)
		case n > 1:
			counts[k] = 0
			onDuplicate(k)
		}
	}
	return kept
}

// admitID checks a topic that was specified by ID. The name is revealed only to a caller that may describe the topic.
func (d *topicDeletion) admitID(id kafka.TopicID) bool {
	topic := d.in.Image.Topic(id)
	switch {
	case topic == nil:
		d.addResult(nil, id, defaultError(errcode.UnknownTopicID))
	case d.mayDelete(topic.Name):
		return true
	case d.mayDescribe(topic.Name):
		d.addResult(&topic.Name, id, defaultError(errcode.TopicAuthorizationFailed))
	default:
		d.addResult(nil, id, defaultError(errcode.TopicAuthorizationFailed))
	}
	return false
}

// admitName checks a topic that was specified by name. Its existence is revealed only to a caller that may describe it.
func (d *topicDeletion) admitName(name string) (kafka.TopicID, bool) {
	topic := d.in.Image.TopicByName(name)
	switch {
	case !d.mayDescribe(name):
		d.addResult(&name, kafka.ZeroUUID, defaultError(errcode.TopicAuthorizationFailed))
	case topic == nil:
		d.addResult(&name, kafka.ZeroUUID, defaultError(errcode.UnknownTopicOrPartition))
	case !d.mayDelete(name):
		d.addResult(&name, kafka.ZeroUUID, defaultError(errcode.TopicAuthorizationFailed))
	default:
		return topic.ID, true
	}
	return kafka.ZeroUUID, false
}

func (d *topicDeletion) mayDelete(name string) bool {
	return d.all || d.in.Caller.authorized(opDelete, resourceTopic, name)
}

func (d *topicDeletion) mayDescribe(name string) bool {
	return d.all || d.in.Caller.authorized(opDescribe, resourceTopic, name)
}
