package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
)

// Topic describes a topic.
type Topic struct {
	Name       string            `json:"name"`
	Internal   bool              `json:"internal"`
	Partitions []Partition       `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"` // only configs that are set on the topic
}

// Partition is one partition of a Topic. Leader is -1 if it has none.
type Partition struct {
	ID       int32   `json:"partition"`
	Leader   int32   `json:"leader"`
	Replicas []int32 `json:"replicas"`
	ISR      []int32 `json:"isr"`
	Offline  []int32 `json:"offline_replicas,omitempty"`
	// Start is the log start offset, and End is the offset after the last record. They are nil unless [Offsets] has set them.
	Start *int64 `json:"start,omitempty"`
	End   *int64 `json:"end,omitempty"`
	// Tiering is nil unless the topic is tiered and [Tiers] has set it.
	Tiering *Tiering `json:"tiering,omitempty"`
}

// Delete deletes topics. [kvorum/admin/undelete.RestoreTopic] can undo a deletion while the brokers retain the topic. If only some deletions fail, the
// error is [failure.Failures].
func Delete(ctx context.Context, cl connection.Cluster, names []string) error {
	c := conn.Of(cl)
	within, cancel := c.WithinForwarded(ctx)
	defer cancel()
	client, release := newKafkaGoClient(c)
	defer release()
	resp, err := client.DeleteTopics(within, &kafka.DeleteTopicsRequest{Topics: names})
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	explainProtectedCatalog(resp.Errors)
	explainGuardrails(ctx, c, resp.Errors)
	return topicFailures("delete", resp.Errors)
}

// AddPartitions increases a topic's partition count to total. If dryRun is set, it only validates the change.
func AddPartitions(ctx context.Context, cl connection.Cluster, name string, total int32, dryRun bool) error {
	c := conn.Of(cl)
	within, cancel := c.WithinForwarded(ctx)
	defer cancel()
	client, release := newKafkaGoClient(c)
	defer release()
	resp, err := client.CreatePartitions(within, &kafka.CreatePartitionsRequest{
		Topics:       []kafka.TopicPartitionsConfig{{Name: name, Count: total}},
		ValidateOnly: dryRun,
	})
	if err != nil {
		return fmt.Errorf("add partitions to topic %s: %w", name, err)
	}
	return topicFailures("add partitions to", resp.Errors)
}

// AlterConfigs sets and removes configs of a topic. If dryRun is set, it only validates the change.
func AlterConfigs(ctx context.Context, c connection.Cluster, name string, set map[string]string, remove []string, dryRun bool) error {
	if err := cluster.AlterConfigs(ctx, c, kmsg.ConfigResourceTypeTopic, name, set, remove, dryRun); err != nil {
		return fmt.Errorf("alter configs of topic %s: %w", name, refusedTopic(name, err))
	}
	return nil
}

// List returns all topics, sorted by name. It includes internal topics only if internal is set.
func List(ctx context.Context, c connection.Cluster, internal bool) ([]Topic, error) {
	topics, err := Lookup(ctx, c, nil)
	if err != nil || internal {
		return topics, err
	}
	return slices.DeleteFunc(topics, func(t Topic) bool { return t.Internal }), nil
}

// Describe returns the named topics with the configs that are set on them. If some topics do not exist, it returns the others together with
// [failure.Failures].
func Describe(ctx context.Context, cl connection.Cluster, names []string) ([]Topic, error) {
	c := conn.Of(cl)
	topics, failed := Lookup(ctx, c, names)
	if len(topics) == 0 {
		return nil, failed
	}
	found := make([]string, len(topics))
	for i := range topics {
		found[i] = topics[i].Name
	}
	within, cancel := c.Within(ctx)
	defer cancel()
	all, err := c.Admin.DescribeTopicConfigs(within, found...)
	if err != nil {
		return nil, fmt.Errorf("describe topic configs: %w", err)
	}
	for i := range topics {
		topic := &topics[i]
		configs, err := all.On(topic.Name, nil)
		if err == nil {
			err = configs.Err
		}
		if err != nil {
			return nil, fmt.Errorf("describe the configs of topic %s: %w", topic.Name, err)
		}
		for _, e := range configs.Configs {
			if e.Source == kmsg.ConfigSourceDynamicTopicConfig {
				if topic.Configs == nil {
					topic.Configs = map[string]string{}
				}
				topic.Configs[e.Key] = e.MaybeValue()
			}
		}
	}
	return topics, failed
}

// Lookup is like Describe, but omits the configs, and returns all topics if names is nil. If only some topics fail, the error is [failure.Failures].
func Lookup(ctx context.Context, cl connection.Cluster, names []string) ([]Topic, error) {
	c := conn.Of(cl)
	if len(names) == 0 {
		return lookupAll(ctx, c)
	}
	m, err := c.Metadata(ctx, names...)
	if err != nil {
		return nil, err
	}
	topics := []Topic{} // JSON shows an empty list, not null
	failed := failure.Failures{}
	for _, d := range m.Topics.Sorted() {
		if d.Err != nil {
			failed[d.Topic] = lookupError(d.Topic, d.Err)
			continue
		}
		topic := Topic{Name: d.Topic, Internal: IsInternal(d)}
		for _, p := range d.Partitions.Sorted() {
			topic.Partitions = append(topic.Partitions, partitionOf(p))
		}
		topics = append(topics, topic)
	}
	return topics, failed.Err()
}

// lookupAll is Lookup for all topics. It converts the response directly, because a cluster can have tens of thousands.
func lookupAll(ctx context.Context, c *conn.Cluster) ([]Topic, error) {
	m, err := c.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	topics, failed := make([]Topic, 0, len(m.Topics)), failure.Failures{}
	for i := range m.Topics {
		found, name := &m.Topics[i], conn.OrEmpty(m.Topics[i].Topic)
		if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
			failed[name] = lookupError(name, err)
			continue
		}
		topic := Topic{Name: name, Internal: IsInternal(kadm.TopicDetail{Topic: name, IsInternal: found.IsInternal})}
		for j := range found.Partitions {
			p := &found.Partitions[j]
			topic.Partitions = append(topic.Partitions, partitionOf(kadm.PartitionDetail{
				Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
			}))
		}
		topics = append(topics, topic)
	}
	return topics, failed.Err()
}

func lookupError(topic string, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InvalidTopicException) {
		return conn.NoTopic(topic)
	}
	return fmt.Errorf("topic %s: %w", topic, err)
}

func partitionOf(p kadm.PartitionDetail) Partition {
	list := func(ids []int32) []int32 { return append([]int32{}, ids...) }
	return Partition{ID: p.Partition, Leader: p.Leader, Replicas: list(p.Replicas), ISR: list(p.ISR), Offline: list(p.OfflineReplicas)}
}

// topicFailures converts per-topic errors to Failures. It returns nil if no topic failed.
func topicFailures(verb string, byTopic map[string]error) error {
	failed := failure.Failures{}
	for name, err := range byTopic {
		if err != nil {
			failed[name] = fmt.Errorf("%s topic %s: %w", verb, name, refusedTopic(name, err))
		}
	}
	return failed.Err()
}

// refusedTopic converts an error for a topic request to a readable message. err may come from kafka-go, which prefixes the broker's message with its
// own description of the code.
func refusedTopic(name string, err error) error {
	var short kafka.Error
	if errors.As(err, &short) {
		code := kerr.TypedErrorForCode(int16(short))
		message, ok := strings.CutPrefix(err.Error(), short.Error()+": ")
		if !ok {
			message = code.Description
		}
		err = brokererror.FromBroker(code, strings.TrimSuffix(message, "."), err)
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return advice.Attach(brokererror.FromBroker(kerr.UnknownTopicOrPartition, "topic not found", err), advice.Advice{Step: advice.ListTopics})
	case errors.Is(err, kerr.TopicAlreadyExists):
		return brokererror.FromBroker(kerr.TopicAlreadyExists, "topic already exists", err)
	}
	return err
}
