package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
)

// MinISR returns topic configs that set only min.insync.replicas.
func MinISR(n int) map[string]*string {
	return map[string]*string{"min.insync.replicas": new(fmt.Sprint(n))}
}

// CreateTopic creates a topic. It retries, because an election can lose a response, and a stalled broker can be briefly fenced.
func CreateTopic(ctx context.Context, t testing.TB, admin *kadm.Client, partitions int32, replicas int16, configs map[string]*string, name string) {
	t.Helper()
	awaitCreated(ctx, t, name, func(ctx context.Context) error {
		_, err := admin.CreateTopic(ctx, partitions, replicas, configs, name)
		return err
	})
}

func awaitCreated(ctx context.Context, t testing.TB, name string, create func(context.Context) error) {
	t.Helper()
	Eventually(ctx, t, "topic "+name+" to be created", func(ctx context.Context) error {
		if err := create(ctx); !errors.Is(err, kerr.TopicAlreadyExists) { // The response to an earlier attempt may have been lost.
			return err
		}
		return nil
	})
}

// TopicSpec describes a topic for a test that chooses its replicas, or the node that receives the request.
type TopicSpec struct {
	Name       string
	Partitions int32
	Replicas   int16
	Assignment [][]int32 // replicas by partition; if set, it replaces Partitions and Replicas
	Configs    map[string]*string
}

// Request sends one CreateTopics request and returns the topic's error.
func (s TopicSpec) Request(ctx context.Context, to kmsg.Requestor) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: s.Name, NumPartitions: s.Partitions, ReplicationFactor: s.Replicas}
	for p, replicas := range s.Assignment {
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicas})
	}
	for name, value := range s.Configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// RequestAt is like Request, with a new connection to the broker or controller at address.
func (s TopicSpec) RequestAt(ctx context.Context, address string) error {
	return peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error { return s.Request(ctx, b) })
}

// CreateAt repeats RequestAt until the topic exists.
func (s TopicSpec) CreateAt(ctx context.Context, t testing.TB, address string) {
	t.Helper()
	awaitCreated(ctx, t, s.Name, func(ctx context.Context) error { return s.RequestAt(ctx, address) })
}

// CreateAssignedTopic creates a topic with the given replicas for each partition.
func CreateAssignedTopic(ctx context.Context, client *kgo.Client, name string, assignment [][]int32) error {
	return TopicSpec{Name: name, Assignment: assignment}.Request(ctx, client)
}

// PartitionsAt returns a topic's partitions from the metadata of one broker, or an error if that broker does not know the topic.
func PartitionsAt(ctx context.Context, address, topic string) (partitions []kmsg.MetadataResponseTopicPartition, err error) {
	err = peer.Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 {
			return fmt.Errorf("the Metadata response for %s has %d topics", topic, len(resp.Topics))
		}
		partitions = resp.Topics[0].Partitions
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
	return partitions, err
}

// CheckPartitions returns an error unless a topic exists and ok accepts each of its partitions.
func CheckPartitions(ctx context.Context, admin *kadm.Client, topic string, ok func(kadm.PartitionDetail) bool) error {
	topics, err := admin.ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	for _, p := range topics[topic].Partitions.Sorted() {
		if !ok(p) {
			return fmt.Errorf("%s-%d has leader %d, replicas %v and ISR %v", topic, p.Partition, p.Leader, p.Replicas, p.ISR)
		}
	}
	return topics[topic].Err
}

// AwaitPartitions waits until CheckPartitions succeeds.
func AwaitPartitions(ctx context.Context, t testing.TB, admin *kadm.Client, topic, what string, ok func(kadm.PartitionDetail) bool) {
	t.Helper()
	Eventually(ctx, t, what, func(ctx context.Context) error { return CheckPartitions(ctx, admin, topic, ok) })
}

// AwaitISR waits until every partition of a topic has a leader and an ISR of the given size.
func AwaitISR(ctx context.Context, t testing.TB, admin *kadm.Client, topic string, size int) {
	t.Helper()
	AwaitPartitions(ctx, t, admin, topic, fmt.Sprintf("%d replicas in sync", size), func(p kadm.PartitionDetail) bool {
		return p.Leader >= 0 && len(p.ISR) == size
	})
}
