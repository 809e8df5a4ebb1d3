package controller

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/protocol/errcode"
)

// maxNewPartitions and maxNewReplicas limit what one request may create. Apache Kafka limits an operation to 10,000 records. Metadata transactions
// remove the need for a limit in the log, but all records of a request are in memory at the same time (about 300 bytes for a partition with three
// replicas), and the event loop handles nothing else while it processes the request.
const (
	maxNewPartitions = 200_000
	maxNewReplicas   = 1_000_000
)

// CreateTopics handles a CreateTopics request (key 19, versions 2 to 7), combining the work of Apache Kafka's ControllerApis and
// ReplicationControlManager. Each topic succeeds or fails independently. The records of the successful topics form one atomic batch.
func CreateTopics(in Input, req *kmsg.CreateTopicsRequest) (Decision, *kmsg.CreateTopicsResponse) {
	c := topicCreation{in: in, guard: in.guardrails(), res: req.ResponseKind().(*kmsg.CreateTopicsResponse)}
	allowed := in.Caller.authorized(opCreate, resourceCluster, kafka.ClusterResource)
	var rejected []kmsg.CreateTopicsResponseTopic
	count := make(map[string]int, len(req.Topics))
	for i := range req.Topics {
		count[req.Topics[i].Topic]++
	}
	for i := range req.Topics {
		topic := &req.Topics[i]
		err := c.admit(topic.Topic, count, allowed)
		if err != nil {
			if count[topic.Topic] > 0 { // duplicates are reported once
				rejected = append(rejected, rejectedTopic(topic.Topic, err))
				count[topic.Topic] = 0
			}
			continue
		}
		if count[topic.Topic] == 1 {
			c.create(topic)
		}
	}
	c.res.Topics = append(c.res.Topics, rejected...)
	if req.ValidateOnly {
		return Decision{}, c.res
	}
	return Decision{Records: c.records, Atomic: true, Violations: c.guard.Tallies()}, c.res
}

// topicCreation collects the outcome of one CreateTopics request.
type topicCreation struct {
	in       Input
	guard    *guardrail.Checker
	res      *kmsg.CreateTopicsResponse
	records  []record.Message
	replicas int // total over all partitions created so far
	parts    int
	topics   int // topics created so far
	// defaults are the effective configs of a topic without overrides, shared by the results for all such topics. It is nil until the first one is
	// created.
	defaults []kmsg.CreateTopicsResponseTopicConfig
	// defaultMinISR is the stored default min.insync.replicas that defaults includes, or "".
	defaultMinISR string
}

// admit performs the checks that ControllerApis makes before the controller sees a topic.
func (c *topicCreation) admit(name string, count map[string]int, clusterWide bool) *errcode.Error {
	switch {
	case count[name] != 1:
		return errcode.New(errcode.InvalidRequest, "Duplicate topic name.")
	case name == kafka.MetadataTopic:
		return errcode.New(errcode.InvalidRequest, "Creation of internal topic %s is prohibited.", kafka.MetadataTopic)
	case !clusterWide && !c.in.Caller.authorized(opCreate, resourceTopic, name):
		return errcode.New(errcode.TopicAuthorizationFailed, "Authorization failed.")
	}
	return nil
}

func rejectedTopic(name string, err *errcode.Error) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic = name
	t.NumPartitions, t.ReplicationFactor = -1, -1
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	t.ErrorCode, t.ErrorMessage = report(err)
	return t
}

func (c *topicCreation) create(req *kmsg.CreateTopicsRequestTopic) {
	done, err := c.decide(req)
	if err != nil {
		done = rejectedTopic(req.Topic, err)
	}
	c.res.Topics = append(c.res.Topics, done)
}

// decide validates one topic in the same order as Apache Kafka (name, existence, configs, assignment) and appends its records.
func (c *topicCreation) decide(req *kmsg.CreateTopicsRequestTopic) (done kmsg.CreateTopicsResponseTopic, err *errcode.Error) {
	if err := checkNewTopic(c.in.Image, req.Topic); err != nil {
		return done, err
	}
	values, err := creationConfigs(c.in, req)
	if err != nil {
		return done, err
	}
	assigned, err := c.assign(req)
	if err != nil {
		return done, err
	}
	if err := checkZooKeeperAssignment(c.in, nil, assigned); err != nil {
		return done, err
	}
	deadLetters := c.guard.Active() && createsDeadLetterTopic(c.in, req, values)
	replication.SetMinISR(c.in.Image, c.in.Settings.Static, req.Topic, len(assigned[0]), values)
	planned := guardrail.Topic{Name: req.Topic, Partitions: len(assigned), ReplicationFactor: len(assigned[0]), Configs: values}
	guarded := c.guard.Active() && !deadLetters
	if guarded {
		if err := c.guard.Create(planned); err != nil {
			return done, err
		}
	}
	if err := c.in.mutate(len(assigned)); err != nil {
		return done, err
	}
	for _, replicas := range assigned {
		c.replicas += len(replicas)
	}
	if c.parts += len(assigned); c.parts > maxNewPartitions || c.replicas > maxNewReplicas {
		return done, tooManyPartitions()
	}
	if err := checkListLimit(c.in.Image.TopicCount()+c.topics+1, "topics"); err != nil {
		return done, err
	}
	c.topics++
	id := randomUUID(c.in.Rand)
	c.records = append(c.records, message(&record.TopicRecord{Name: req.Topic, TopicID: id}))
	c.addConfigs(req.Topic, values)
	c.records = appendNewPartitions(c.records, c.in.Image, id, 0, assigned)
	// ZooKeeper cannot store the entry.
	if len(assigned[0]) < config.DefaultReplicas && usesDefaultFactor(c.in, req) && !c.in.Migrating() {
		c.records = append(c.records, replication.AwaitRaise(id, req.Topic))
	}
	if guarded {
		c.records = append(c.records, c.guard.Created(planned, id)...)
	}
	return c.createdTopic(req.Topic, id, assigned, values), nil
}

// addConfigs appends the config records of a new topic. As in Apache Kafka, they come between the topic record and the partition records.
func (c *topicCreation) addConfigs(name string, values map[string]string) {
	resource := image.Resource{Type: image.ResourceTopic, Name: name}
	first := len(c.records)
	for _, key := range sortedKeys(values) {
		value := values[key]
		c.records = append(c.records, configRecord(resource, key, &value))
	}
	if !config.IsStoredDefault(values[minISRKey]) { // A new topic has no ELR. The record only makes the log match Apache Kafka's.
		c.records = append(c.records, clearELR(c.in.Image, c.records[first:])...)
	}
}

// checkNewTopic validates the name of a new topic. As in Apache Kafka, topics in the same request are not checked for collisions with each other.
func checkNewTopic(im *image.Image, name string) *errcode.Error {
	if im.TopicByName(name) != nil {
		return errcode.New(errcode.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if err := describe.TopicName(name); err != nil {
		return err
	}
	if other, ok := collidingTopic(im, name); ok {
		return errcode.New(errcode.InvalidTopicException,
			"Topic '%s' collides with existing topic: %s", name, other)
	}
	return nil
}

// creationConfigs validates and returns the configs of a new topic. If a name is repeated, the last value wins.
func creationConfigs(in Input, req *kmsg.CreateTopicsRequestTopic) (map[string]string, *errcode.Error) {
	values := make(map[string]string, len(req.Configs))
	var nulls []string
	for _, kv := range req.Configs {
		if kv.Value == nil {
			nulls = append(nulls, kv.Name)
			continue
		}
		values[kv.Name] = *kv.Value
	}
	if len(nulls) > 0 {
		return nil, errcode.New(errcode.InvalidConfig,
			"Null value not supported for topic configs: %s", strings.Join(nulls, ","))
	}
	if len(values) == 0 {
		return values, nil
	}
	resource := image.Resource{Type: image.ResourceTopic, Name: req.Topic}
	for _, key := range sortedKeys(values) {
		value := values[key]
		if err := checkConfigWrite(in, resource, key, &value); err != nil {
			return nil, err
		}
	}
	return values, cmp.Or(checkResourceConfig(in, resource, values, nil), checkZooKeeperConfigs(in, resource, values, nil))
}

// assign returns the replica assignment for a new topic's partitions.
func (c *topicCreation) assign(req *kmsg.CreateTopicsRequestTopic) ([][]kafka.BrokerID, *errcode.Error) {
	if len(req.ReplicaAssignment) > 0 {
		return manualAssignment(c.in.Image, req)
	}
	partitions, factor := int(req.NumPartitions), int(req.ReplicationFactor)
	switch {
	case factor < -1 || factor == 0:
		return nil, errcode.New(errcode.InvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value.")
	case partitions < -1 || partitions == 0:
		return nil, errcode.New(errcode.InvalidPartitions,
			"Number of partitions was set to an invalid non-positive value.")
	}
	if partitions == -1 {
		partitions = int(c.in.Settings.NumPartitions)
	}
	usable := usableBrokers(c.in.Image)
	if usesDefaultFactor(c.in, req) {
		usable, factor = defaultPlacement(c.in.Image)
	} else if factor == -1 {
		factor = int(c.in.Settings.DefaultReplicationFactor)
	}
	if partitions > maxNewPartitions || factor <= len(usable) && partitions*factor > maxNewReplicas {
		return nil, tooManyPartitions()
	}
	placed, err := placeReplicas(c.in.Rand, usable, partitions, factor)
	if err != nil {
		return nil, errcode.New(err.Code, "Unable to replicate the partition %d time(s): %s", factor, err.Message)
	}
	return placed, nil
}

// tooManyPartitions returns the error that Apache Kafka returns at its own limit (ReplicationControlManager, KAFKA-17870).
func tooManyPartitions() *errcode.Error {
	return errcode.New(errcode.PolicyViolation, "Excessively large number of partitions per request.")
}

// manualAssignment validates and returns the replica assignment specified in the request.
func manualAssignment(im *image.Image, req *kmsg.CreateTopicsRequestTopic) ([][]kafka.BrokerID, *errcode.Error) {
	switch {
	case req.ReplicationFactor != -1:
		return nil, errcode.New(errcode.InvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	case req.NumPartitions != -1:
		return nil, errcode.New(errcode.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	byPartition := make(map[int32][]kafka.BrokerID, len(req.ReplicaAssignment))
	factor := -1
	for _, a := range req.ReplicaAssignment {
		if _, ok := byPartition[a.Partition]; ok {
			return nil, errcode.New(errcode.InvalidReplicaAssignment,
				"Found multiple manual partition assignments for partition %d", a.Partition)
		}
		replicas, err := checkManualReplicas(im, a.Partition, a.Replicas, factor)
		if err != nil {
			return nil, err
		}
		factor = len(replicas)
		byPartition[a.Partition] = replicas
	}
	assigned := make([][]kafka.BrokerID, len(byPartition))
	for i := range assigned {
		replicas, ok := byPartition[int32(i)]
		if !ok {
			return nil, errcode.New(errcode.InvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		assigned[i] = replicas
	}
	return assigned, nil
}

// checkManualReplicas validates a user-specified replica list (validateManualPartitionAssignment). The list must have factor entries, unless factor
// is -1. At least one of the brokers must be active.
func checkManualReplicas(im *image.Image, partition int32, ids []int32, factor int) ([]kafka.BrokerID, *errcode.Error) {
	replicas, err := manualReplicas(im, ids, factor, nil)
	if err != nil {
		return nil, err
	}
	for _, id := range replicas {
		if im.Broker(id).Active() {
			return replicas, nil
		}
	}
	return nil, errcode.New(errcode.InvalidReplicaAssignment,
		"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", partition)
}

// manualReplicas validates the brokers in a replica list. Unlike in Apache Kafka, a cordoned broker may stay in the list if it is one of the current
// replicas. Otherwise one cordoned broker would prevent moving leadership or replicas off any broker that shares a partition with it.
func manualReplicas(im *image.Image, ids []int32, factor int, current []kafka.BrokerID) ([]kafka.BrokerID, *errcode.Error) {
	if len(ids) == 0 {
		return nil, errcode.New(errcode.InvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list.")
	}
	replicas := make([]kafka.BrokerID, len(ids))
	for i, id := range ids {
		replicas[i] = kafka.BrokerID(id)
	}
	sorted := slices.Sorted(slices.Values(replicas)) // report the same error first as Apache Kafka
	for i, id := range sorted {
		if im.Broker(id) == nil {
			return nil, errcode.New(errcode.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if allCordoned(im.Broker(id)) && !slices.Contains(current, id) {
			return nil, errcode.New(errcode.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but all its log directories are cordoned.", id)
		}
		if err := checkNotDecommissioning(im, id); err != nil && !slices.Contains(current, id) {
			return nil, err
		}
		if i > 0 && sorted[i-1] == id {
			return nil, errcode.New(errcode.InvalidReplicaAssignment,
				"The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if factor >= 0 && len(replicas) != factor {
		return nil, errcode.New(errcode.InvalidReplicaAssignment,
			"The manual partition assignment includes a partition with %d replica(s), but this is not consistent "+
				"with previous partitions, which have %d replica(s).", len(replicas), factor)
	}
	return replicas, nil
}

// appendNewPartitions appends the records of new partitions, numbered from first. The ISR consists of all active replicas, and its first member is
// the leader. The caller must ensure that each partition has an active replica.
func appendNewPartitions(to []record.Message, im *image.Image, topic kafka.TopicID, first kafka.PartitionID, assigned [][]kafka.BrokerID) []record.Message {
	to = slices.Grow(to, len(assigned))
	version := im.MetadataVersion().PartitionVersion()
	brokers := make(map[kafka.BrokerID]newReplica)
	for i, replicas := range assigned {
		p := &record.PartitionRecord{PartitionID: first + kafka.PartitionID(i), TopicID: topic, Replicas: replicas}
		p.ISR = make([]kafka.BrokerID, 0, len(replicas))
		if version >= 1 {
			p.Directories = make([]kafka.DirectoryID, len(replicas))
		}
		for j, id := range replicas {
			b, ok := brokers[id]
			if !ok {
				b = newReplica{active: im.Broker(id).Active(), directory: defaultDirectory(im, id)}
				brokers[id] = b
			}
			if b.active {
				p.ISR = append(p.ISR, id)
			}
			if version >= 1 {
				p.Directories[j] = b.directory
			}
		}
		p.Leader = p.ISR[0]
		to = append(to, record.Message{Record: p, Version: version})
	}
	return to
}

// newReplica is the broker state needed to write the record of a new replica.
type newReplica struct {
	active    bool
	directory kafka.DirectoryID
}

// createdTopic returns the result for a created topic. The partition count, replication factor and configs are included only if the caller may
// describe the topic's configs (KIP-525).
func (c *topicCreation) createdTopic(name string, id kafka.TopicID, assigned [][]kafka.BrokerID, values map[string]string) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic, t.TopicID = name, id
	t.NumPartitions, t.ReplicationFactor = -1, -1
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	if !c.in.Caller.authorized(opDescribeConfigs, resourceTopic, name) {
		t.ConfigErrorCode = int16(errcode.TopicAuthorizationFailed)
		return t
	}
	t.NumPartitions = int32(len(assigned))
	t.ReplicationFactor = int16(len(assigned[0]))
	if c.res.Version >= 5 {
		t.Configs = c.effectiveConfigs(values)
	}
	return t
}

func (c *topicCreation) effectiveConfigs(values map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	minISR := values[minISRKey]
	if len(values) > 1 || len(values) == 1 && !config.IsStoredDefault(minISR) {
		return createdConfigs(c.in.layers(), values)
	}
	if c.defaults == nil || minISR != c.defaultMinISR {
		c.defaults, c.defaultMinISR = c.in.Memo.topicDefaults(c.in.layers(), values), minISR
	}
	return c.defaults
}
