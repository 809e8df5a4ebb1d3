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

	"kvorum/admin/internal/advice"
	"kvorum/admin/internal/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/failure"
)

// Client administers the topics of a cluster through its brokers.
type Client struct {
	Cluster   *conn.Cluster
	client    *kafka.Client
	transport *kafka.Transport
}

// NewClient returns a client for the cluster's topics. The caller must Close it.
func NewClient(c *conn.Cluster) *Client {
	t := &Client{Cluster: c, transport: &kafka.Transport{ClientID: conn.ClientID, Dial: c.DialAny}}
	if mechanism := c.Access.Security.SASL(); mechanism != nil {
		t.transport.SASL = saslAdapter{mechanism}
	}
	t.client = &kafka.Client{Addr: kafka.TCP(c.Access.Brokers...), Timeout: c.Access.Timeout, Transport: t.transport}
	return t
}

// Close closes the client's connections.
func (t *Client) Close() { t.transport.CloseIdleConnections() }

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
	// Start is the log start offset, and End is the offset after the last record. They are nil unless Topics.Offsets has set them.
	Start *int64 `json:"start,omitempty"`
	End   *int64 `json:"end,omitempty"`
	// Tiering is nil unless the topic is tiered and Topics.Tiers has set it.
	Tiering *Tiering `json:"tiering,omitempty"`
}

// Delete deletes topics. RestoreTopic can undo a deletion while the brokers retain the topic. If only some deletions fail, the error is Failures.
func (t *Client) Delete(ctx context.Context, names []string) error {
	within, cancel := t.Cluster.WithinForwarded(ctx)
	defer cancel()
	resp, err := t.client.DeleteTopics(within, &kafka.DeleteTopicsRequest{Topics: names})
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	explainProtectedCatalog(resp.Errors)
	explainGuardrails(ctx, t.Cluster, resp.Errors)
	return topicFailures("delete", resp.Errors)
}

// AddPartitions increases a topic's partition count to total. If dryRun is set, it only validates the change.
func (t *Client) AddPartitions(ctx context.Context, name string, total int32, dryRun bool) error {
	within, cancel := t.Cluster.WithinForwarded(ctx)
	defer cancel()
	resp, err := t.client.CreatePartitions(within, &kafka.CreatePartitionsRequest{
		Topics:       []kafka.TopicPartitionsConfig{{Name: name, Count: total}},
		ValidateOnly: dryRun,
	})
	if err != nil {
		return fmt.Errorf("add partitions to topic %s: %w", name, err)
	}
	return topicFailures("add partitions to", resp.Errors)
}

// AlterConfigs sets and removes configs of a topic. If dryRun is set, it only validates the change.
func (t *Client) AlterConfigs(ctx context.Context, name string, set map[string]string, remove []string, dryRun bool) error {
	if err := cluster.AlterConfigs(ctx, t.Cluster, kmsg.ConfigResourceTypeTopic, name, set, remove, dryRun); err != nil {
		return fmt.Errorf("alter configs of topic %s: %w", name, refusedTopic(name, err))
	}
	return nil
}

// List returns all topics, sorted by name. It includes internal topics only if internal is set.
func (t *Client) List(ctx context.Context, internal bool) ([]Topic, error) {
	topics, err := t.Lookup(ctx, nil)
	if err != nil || internal {
		return topics, err
	}
	return slices.DeleteFunc(topics, func(t Topic) bool { return t.Internal }), nil
}

// Describe returns the named topics with the configs that are set on them. If some topics do not exist, it returns the others together with Failures.
func (t *Client) Describe(ctx context.Context, names []string) ([]Topic, error) {
	topics, failed := t.Lookup(ctx, names)
	if len(topics) == 0 {
		return nil, failed
	}
	found := make([]string, len(topics))
	for i := range topics {
		found[i] = topics[i].Name
	}
	within, cancel := t.Cluster.Within(ctx)
	defer cancel()
	all, err := t.Cluster.Admin.DescribeTopicConfigs(within, found...)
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

// Lookup describes the named topics, or all topics if names is nil. If only some topics fail, the error is Failures.
func (t *Client) Lookup(ctx context.Context, names []string) ([]Topic, error) {
	if len(names) == 0 {
		return t.lookupAll(ctx)
	}
	m, err := t.Cluster.Metadata(ctx, names...)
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
func (t *Client) lookupAll(ctx context.Context) ([]Topic, error) {
	m, err := t.Cluster.AllTopics(ctx)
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
		err = failure.FromBroker(code, strings.TrimSuffix(message, "."), err)
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return advice.Attach(failure.FromBroker(kerr.UnknownTopicOrPartition, "topic not found", err), advice.Advice{Step: advice.ListTopics})
	case errors.Is(err, kerr.TopicAlreadyExists):
		return failure.FromBroker(kerr.TopicAlreadyExists, "topic already exists", err)
	}
	return err
}
