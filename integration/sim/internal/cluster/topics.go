package cluster

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group"
	"kvorum/config"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

const (
	// SteadyTopic has min.insync.replicas=2, for which the fault bound is stated.
	SteadyTopic = "steady"
	// changingTopic has a min.insync.replicas that changes during the run.
	changingTopic = "changing"
	// PartitionsPerTopic is the number of partitions of each of these topics.
	PartitionsPerTopic = 2
)

// topics lists the topics that producers write to.
var topics = []string{SteadyTopic, changingTopic}

// Each internal topic has one partition, which exists only if the plan has the workload that uses it.
var (
	OffsetsPartition      = kafka.TopicPartition{Topic: group.Topic}
	TransactionsPartition = kafka.TopicPartition{Topic: kafka.TransactionsTopic}
	SharesPartition       = kafka.TopicPartition{Topic: kafka.ShareStateTopic}
)

// DataPartitions returns the partitions that producers write to.
func DataPartitions() []kafka.TopicPartition {
	var all []kafka.TopicPartition
	for _, t := range topics {
		for id := range PartitionsPerTopic {
			all = append(all, kafka.TopicPartition{Topic: t, Partition: kafka.PartitionID(id)})
		}
	}
	return all
}

// allPartitions returns every partition that can exist, including internal ones.
func allPartitions() []kafka.TopicPartition {
	return append(DataPartitions(), OffsetsPartition, TransactionsPartition, SharesPartition)
}

// Partitions returns the partitions that exist in this run.
func (w *World) Partitions() []kafka.TopicPartition {
	all := DataPartitions()
	if w.Plan.Groups {
		all = append(all, OffsetsPartition)
	}
	if w.Plan.Transactions {
		all = append(all, TransactionsPartition)
	}
	if w.Plan.Shares {
		all = append(all, SharesPartition)
	}
	return all
}

func (w *World) topics() []string {
	var all []string
	for _, name := range w.Partitions() {
		if name.Partition == 0 {
			all = append(all, name.Topic)
		}
	}
	return all
}

// CreateTopics returns a function to poll, which sends and retries the requests and reports whether all topics are created.
func (w *World) CreateTopics() (poll func() bool) {
	created := map[string]bool{}
	next := 0
	return func() bool {
		if next++; next%64 == 1 {
			for _, name := range w.topics() {
				if c := w.activeController(); c != nil && !created[name] {
					w.callController(network.Client, c, w.createTopic(name), func(r kmsg.Response) {
						if resp, ok := r.(*kmsg.CreateTopicsResponse); ok {
							created[name] = resp.Topics[0].ErrorCode == 0 || errcode.Code(resp.Topics[0].ErrorCode) == errcode.TopicAlreadyExists
						}
					})
				}
			}
		}
		all := true
		for _, name := range w.topics() {
			all = all && created[name]
		}
		return all
	}
}

func (w *World) createTopic(name string) kmsg.Request {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 7
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, PartitionsPerTopic, replicationFactor
	if !slices.Contains(topics, name) {
		t.NumPartitions = 1
	}
	c := kmsg.NewCreateTopicsRequestTopicConfig()
	value := "2"
	if w.Plan.FullStops && name == changingTopic || w.Plan.Deletion.Fork {
		value = "1" // the default
	}
	c.Name, c.Value = "min.insync.replicas", &value
	t.Configs = append(t.Configs, c)
	if w.deletions != nil {
		t.Configs = append(t.Configs, w.deletionConfigs(name)...)
	}
	if w.Plan.Balancer.Exclude && name == changingTopic {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: config.BalancerExclude, Value: new("true")})
	}
	if w.Plan.Balancer.LeaderRacks && name == SteadyTopic {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: config.BalancerLeaderRacks, Value: new("b")})
	}
	req.Topics = append(req.Topics, t)
	return req
}

func alterMinISR(topic string, to int) kmsg.Request {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	value := fmt.Sprint(to)
	c.Name, c.Value = "min.insync.replicas", &value
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	return req
}

// minISROf returns a topic's min.insync.replicas in an image.
func minISROf(im *image.Image, topic string) int {
	if v, ok := im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, "min.insync.replicas"); ok {
		return int(v[0] - '0')
	}
	return 1
}

// PartitionIn returns a partition's state in an image, or nil if the image is nil or lacks the partition.
func PartitionIn(im *image.Image, name kafka.TopicPartition) *image.Partition {
	if im == nil || im.TopicByName(name.Topic) == nil {
		return nil
	}
	return im.TopicByName(name.Topic).Partition(name.Partition)
}
