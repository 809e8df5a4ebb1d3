package controller

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// This file has the replication of topics for which no config specifies it (docs/internals/design/0033-default-replication.md).

// maxRaising limits the partitions that copy records for a raise at the same time, and the topics whose raise ends in one decision.
const maxRaising = 500

// usesDefaultFactor reports whether neither a request nor default.replication.factor chooses the replication factor of a new topic.
func usesDefaultFactor(in Input, req *kmsg.CreateTopicsRequestTopic) bool {
	return len(req.ReplicaAssignment) == 0 &&
		(req.ReplicationFactor == -1 && in.Settings.DefaultReplicationFactor == 0 || replication.RequestsDefaultFactor(req))
}

// acceptingBrokers returns the registered brokers that accept new replicas, whether or not they are running.
func acceptingBrokers(im *image.Image) []*image.Broker {
	return slices.DeleteFunc(slices.Collect(im.Brokers()), func(b *image.Broker) bool { return !AcceptsReplicas(im, b) })
}

// defaultPlacement returns the brokers and the replication factor for a topic for which usesDefaultFactor is true. A broker in controlled shutdown is used
// only if the topic would otherwise have too few replicas.
func defaultPlacement(im *image.Image) (brokers []*image.Broker, factor int) {
	if brokers = usableBrokers(im); len(brokers) < config.DefaultReplicas {
		brokers = acceptingBrokers(im)
	}
	return brokers, max(1, min(len(brokers), config.DefaultReplicas))
}

// RaiseReplication adds replicas to the topics that got fewer than three by default, as far as the brokers allow. It uses ordinary reassignments that remove
// no replica. A topic gets its default min.insync.replicas only when all of its replicas are in sync, so the raise never makes a write wait for a copy.
func RaiseReplication(in Input) Decision {
	if in.Image.BrokerCount() < 2 {
		return Decision{}
	}
	pass := newPartitionPass(in)
	pass.singleVisit = true
	var waiting []*image.Topic
	ended := 0
	for id := range replication.AwaitingRaise(in.Image) {
		switch topic := in.Image.Topic(id); {
		case topic != nil && !isRaised(topic):
			waiting = append(waiting, topic)
		case ended < maxRaising:
			ended++
			if topic != nil {
				pass.records = append(pass.records, resetMinISR(in, topic.Name, config.DefaultReplicas)...)
			}
			pass.records = append(pass.records, replication.EndRaise(in.Image, id)...)
		}
	}
	if len(waiting) > 0 {
		pass.addReplicas(in, waiting)
	}
	return pass.decision()
}

// isRaised reports whether every partition of a topic has three replicas in sync, and keeps them.
func isRaised(topic *image.Topic) bool {
	for _, part := range topic.Partitions() {
		if part.Reassigning() || len(part.ISR) < config.DefaultReplicas {
			return false
		}
	}
	return true
}

// addReplicas starts the reassignments for RaiseReplication. It adds only running brokers, because a stopped broker would keep the reassignment open.
func (p *partitionPass) addReplicas(in Input, topics []*image.Topic) {
	accepting := acceptingBrokers(p.img)
	factor := min(len(accepting), config.DefaultReplicas) // A higher factor would leave a decommission without a destination.
	active := func(id kafka.BrokerID) bool { return p.img.Broker(id).Active() }
	var short []partitionRef
	budget := maxRaising
	for _, topic := range topics {
		for id, part := range topic.Partitions() {
			switch {
			case leaderless(part):
			case part.Reassigning():
				if slices.ContainsFunc(without(part.Adding, part.ISR), active) {
					budget--
				}
			case len(part.Replicas) < factor:
				short = append(short, partitionRef{topic, id})
			}
		}
	}
	if len(short) == 0 {
		return
	}
	placer := newPlacer(in.Rand, accepting)
	for _, ref := range short {
		if budget <= 0 {
			return
		}
		part := ref.topic.Partition(ref.id)
		if target := placer.extend(p.img, part.Replicas, factor); len(target) > len(part.Replicas) {
			c := p.change(ref, part)
			c.cleanOnly = true
			c.reassignTo(target)
			p.apply(ref, c)
			budget--
		}
	}
}

// resetMinISR returns the records that give a topic the default min.insync.replicas for a replication factor. There are none if the topic has an explicit
// value, or if a guardrail forbids the default.
func resetMinISR(in Input, topic string, replicas int) []record.Message {
	resource := image.Resource{Type: image.ResourceTopic, Name: topic}
	configs := configValues(in.Image, resource)
	old := configs[minISRKey]
	replication.SetMinISR(in.Image, in.Settings.Static, topic, replicas, configs)
	text, set := configs[minISRKey]
	if text == old || in.guardrails().Configure(resource, configs) != nil {
		return nil
	}
	change := configRecord(resource, minISRKey, nil)
	if set {
		change = configRecord(resource, minISRKey, &text)
	}
	return append([]record.Message{change}, clearELR(in.Image, []record.Message{change})...)
}

// choosesFewReplicas reports whether a client's reassignment of a partition rejects the default replication factor. A nil target cancels a reassignment. A move
// that keeps the number of replicas says nothing about the replication factor. Neither does the cancellation of a reassignment that waits for a stopped broker.
func choosesFewReplicas(im *image.Image, old *image.Partition, target []int32) bool {
	if target == nil {
		stuck := slices.ContainsFunc(old.Adding, func(id kafka.BrokerID) bool { return !im.Broker(id).Active() })
		return !stuck && len(old.Removing) == 0 && len(old.Replicas)-len(old.Adding) < config.DefaultReplicas
	}
	return len(target) < config.DefaultReplicas && len(target) != len(old.Replicas)-len(old.Removing)
}

// keepFewReplicas ends the raise of a topic for which a client has chosen fewer replicas. If no partition keeps three replicas, a stored default
// min.insync.replicas is reset too, because the topic would otherwise reject writes whenever a replica is down.
func (p *partitionPass) keepFewReplicas(in Input, topic *image.Topic) {
	p.records = append(p.records, replication.EndRaise(p.img, topic.ID)...)
	most := 0
	for id, base := range topic.Partitions() {
		part := p.current(partitionRef{topic, id}, base)
		most = max(most, len(part.Replicas)-len(part.Removing))
	}
	text, _ := p.img.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic.Name}, minISRKey)
	if config.IsStoredDefault(text) && most < config.DefaultReplicas {
		p.records = append(p.records, resetMinISR(in, topic.Name, most)...)
	}
}

// renewDefaultMinISR chooses the stored default min.insync.replicas of a deleted topic again. Since the deletion, an operator may have set a cluster-wide
// value, or unregistered the broker of a replica.
func renewDefaultMinISR(in Input, t *protocol.RestoredTopic) {
	if !config.IsStoredDefault(t.Configs[minISRKey]) {
		return
	}
	fewest := math.MaxInt
	for i := range t.Partitions {
		p := &t.Partitions[i]
		fewest = min(fewest, len(p.Replicas)-max(len(p.Adding), len(p.Removing)))
	}
	replication.SetMinISR(in.Image, in.Settings.Static, t.Name, fewest, t.Configs)
}

// restoreDefaultMinISR turns the removal of a topic's min.insync.replicas into a return to its default. A client that replaces all configs removes a stored
// default without knowing of it.
func (c *configChange) restoreDefaultMinISR(in Input) {
	value, written := c.write[minISRKey]
	topic := in.Image.TopicByName(c.resource.Name)
	if c.resource.Type != image.ResourceTopic || topic == nil || (!written || value != nil) && !slices.Contains(c.drop, minISRKey) {
		return
	}
	fewest := math.MaxInt
	for _, part := range topic.Partitions() {
		fewest = min(fewest, len(part.Replicas)-max(len(part.Adding), len(part.Removing)))
	}
	if text := replication.MinISR(in.Image, in.Settings.Static, topic.Name, fewest); text != "" {
		delete(c.write, minISRKey)
		c.drop = slices.DeleteFunc(c.drop, func(key string) bool { return key == minISRKey })
		c.add(configValues(in.Image, c.resource), minISRKey, &text)
	}
}

// adoptClusterMinISR returns the records that must precede a change that sets the cluster-wide min.insync.replicas. They remove the stored defaults, which
// would hide the new value. The records of other changes in the request must follow them.
func (c *configChange) adoptClusterMinISR(in Input, guard *guardrail.Checker) (records []record.Message, _ *errcode.Error) {
	value, written := c.write[minISRKey]
	if c.resource != (image.Resource{Type: image.ResourceBroker}) || !written && !slices.Contains(c.drop, minISRKey) {
		return nil, nil
	}
	if old, _ := in.Image.ConfigValue(c.resource, minISRKey); c.replacesAll && value != nil && minisr.Parse(*value) == minisr.Parse(old) {
		c.write[minISRKey] = &old // A client that replaces all configs has to repeat the placeholder, and may not have seen its mark.
		return nil, nil
	}
	if value != nil && *value == replication.MarkedPlaceholder() {
		return nil, nil // The client only prepares for ELR.
	}
	if !in.Migrating() { // ZooKeeper cannot store the entry, and a cluster in migration has no placeholder.
		records = replication.ClusterMinISRSet(in.Image, value)
	}
	if value == nil {
		return records, nil
	}
	for topic := range in.Image.TopicsByName("") {
		resource := image.Resource{Type: image.ResourceTopic, Name: topic.Name}
		if text, _ := in.Image.ConfigValue(resource, minISRKey); !config.IsStoredDefault(text) || replication.HasOwnMinISR(topic.Name) {
			continue
		}
		if guard.Active() {
			if err := guard.Inherit(topic.Name, minISRKey); err != nil {
				return nil, err
			}
		}
		records = append(records, configRecord(resource, minISRKey, nil))
	}
	return records, nil
}
