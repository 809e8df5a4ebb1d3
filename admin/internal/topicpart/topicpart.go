// Package topicpart identifies partitions and works on their replica lists. It uses the plain integers of the client libraries, as all of admin does.
package topicpart

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/internal/kafka"
)

// IDList formats IDs as a comma-separated list.
func IDList(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

// Put sets a partition's value in a map by topic and partition.
func Put[V any](m map[string]map[int32]V, topic string, partition int32, v V) {
	if m[topic] == nil {
		m[topic] = map[int32]V{}
	}
	m[topic][partition] = v
}

// Name returns TOPIC-PARTITION.
func Name(topic string, partition int32) string {
	return topic + "-" + strconv.Itoa(int(partition))
}

// ReachableReplicas are the replicas of a partition that are on one of the live brokers, in a working log directory.
func ReachableReplicas(p kadm.PartitionDetail, live []int32) []int32 {
	return slices.DeleteFunc(Without(p.Replicas, p.OfflineReplicas), func(id int32) bool { return !slices.Contains(live, id) })
}

// Without returns a copy of ids without the IDs in exclude.
func Without(ids, exclude []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(exclude, id) })
}

// Key identifies a partition.
type Key struct {
	Topic     string
	Partition int32
}

// Typed returns a partition in the form that the packages of the server use.
func Typed(topic string, partition int32) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(partition)}
}
