package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topics administers the topics of a cluster through its brokers.
type Topics struct {
	cluster   *Cluster
	client    *kafka.Client
	transport *kafka.Transport
}

// Topics returns a client for the cluster's topics. The caller must Close it.
func (c *Cluster) Topics() *Topics {
	t := &Topics{cluster: c, transport: &kafka.Transport{ClientID: clientID, Dial: c.dialAny}}
	if mechanism := c.access.Security.SASL(); mechanism != nil {
		t.transport.SASL = saslAdapter{mechanism}
	}
	t.client = &kafka.Client{Addr: kafka.TCP(c.access.Brokers...), Timeout: c.access.Timeout, Transport: t.transport}
	return t
}

// Close closes the client's connections.
func (t *Topics) Close() { t.transport.CloseIdleConnections() }

// dialAny connects to a broker, or to the bootstrap broker if that broker does not respond. kafka-go sends requests only to the broker that Metadata
// names as the controller, which is arbitrary and may be hung. Any broker can forward those requests.
func (c *Cluster) dialAny(ctx context.Context, network, address string) (net.Conn, error) {
	known := c.access.Brokers[0]
	if address != known {
		_, err := sendRequest[*kmsg.ApiVersionsResponse](ctx, address, responseTimeout, kmsg.NewPtrApiVersionsRequest(), c.access.connectOptions()...)
		if err != nil {
			address = known
		}
	}
	conn, err := (&net.Dialer{Timeout: responseTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return c.access.dialer.secure(ctx, address, conn)
}

// within returns the context for a kafka-go request. All of these requests need the active controller.
func (t *Topics) within(ctx context.Context) (context.Context, context.CancelFunc) {
	t.cluster.forwardedTracker.begin()
	ctx, cancel := t.cluster.within(ctx)
	return ctx, func() { cancel(); t.cluster.forwardedTracker.end() }
}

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
}

// NewTopic specifies a topic to create. Set Partitions or ReplicationFactor to -1 for the cluster's default.
type NewTopic struct {
	Name              string
	Partitions        int
	ReplicationFactor int
	Configs           map[string]string
}

// Create creates topics. If dryRun is set, it only validates them. If only some topics are rejected, the error is Failures.
func (t *Topics) Create(ctx context.Context, topics []NewTopic, dryRun bool) error {
	if dryRun || slices.ContainsFunc(topics, func(n NewTopic) bool { return slices.Contains(slices.Collect(maps.Values(n.Configs)), "") }) {
		return t.createEach(ctx, topics, dryRun)
	}
	req := &kafka.CreateTopicsRequest{}
	for _, n := range topics {
		c := kafka.TopicConfig{Topic: n.Name, NumPartitions: n.Partitions, ReplicationFactor: n.ReplicationFactor}
		for _, key := range slices.Sorted(maps.Keys(n.Configs)) {
			c.ConfigEntries = append(c.ConfigEntries, kafka.ConfigEntry{ConfigName: key, ConfigValue: n.Configs[key]})
		}
		req.Topics = append(req.Topics, c)
	}
	within, cancel := t.within(ctx)
	defer cancel()
	resp, err := t.client.CreateTopics(within, req)
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	return topicFailures("create", resp.Errors)
}

// createEach creates topics with franz-go. kafka-go waits for a topic to appear even in a dry run, and it sends an empty config value as null.
func (t *Topics) createEach(ctx context.Context, topics []NewTopic, dryRun bool) error {
	create := t.cluster.admin.CreateTopics
	if dryRun {
		create = t.cluster.admin.ValidateCreateTopics
	}
	errs := map[string]error{}
	for _, n := range topics {
		configs := map[string]*string{}
		for key, value := range n.Configs {
			configs[key] = &value
		}
		within, cancel := t.cluster.within(ctx)
		responses, err := create(within, int32(n.Partitions), int16(n.ReplicationFactor), configs, n.Name)
		cancel()
		if err != nil {
			return fmt.Errorf("create topic %s: %w", n.Name, err)
		}
		errs[n.Name] = refused(responses[n.Name].Err, responses[n.Name].ErrMessage)
	}
	return topicFailures("create", errs)
}

// Delete deletes topics. RestoreTopic can undo a deletion while the brokers retain the topic. If only some deletions fail, the error is Failures.
func (t *Topics) Delete(ctx context.Context, names []string) error {
	within, cancel := t.within(ctx)
	defer cancel()
	resp, err := t.client.DeleteTopics(within, &kafka.DeleteTopicsRequest{Topics: names})
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	return topicFailures("delete", resp.Errors)
}

// AddPartitions increases a topic's partition count to total. If dryRun is set, it only validates the change.
func (t *Topics) AddPartitions(ctx context.Context, name string, total int32, dryRun bool) error {
	within, cancel := t.within(ctx)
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
func (t *Topics) AlterConfigs(ctx context.Context, name string, set map[string]string, remove []string, dryRun bool) error {
	var changes []kadm.AlterConfig
	for _, key := range slices.Sorted(maps.Keys(set)) {
		value := set[key]
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	for _, key := range remove {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
	}
	alter := t.cluster.admin.AlterTopicConfigs // kafka-go sends an empty value as null
	if dryRun {
		alter = t.cluster.admin.ValidateAlterTopicConfigs
	}
	within, cancel := t.cluster.within(ctx)
	defer cancel()
	responses, err := alter(within, changes, name)
	if err != nil {
		return fmt.Errorf("alter configs of topic %s: %w", name, err)
	}
	for _, r := range responses {
		if r.Err != nil {
			return fmt.Errorf("alter configs of topic %s: %w", name, refusedTopic(name, refused(r.Err, r.ErrMessage)))
		}
	}
	return nil
}

// List returns all topics, sorted by name. It includes internal topics only if internal is set.
func (t *Topics) List(ctx context.Context, internal bool) ([]Topic, error) {
	topics, err := t.metadata(ctx, nil)
	if err != nil || internal {
		return topics, err
	}
	return slices.DeleteFunc(topics, func(t Topic) bool { return t.Internal }), nil
}

// Describe returns the named topics with the configs that are set on them. If some topics do not exist, it returns the others together with Failures.
func (t *Topics) Describe(ctx context.Context, names []string) ([]Topic, error) {
	topics, failed := t.metadata(ctx, names)
	if len(topics) == 0 {
		return nil, failed
	}
	found := make([]string, len(topics))
	for i := range topics {
		found[i] = topics[i].Name
	}
	within, cancel := t.cluster.within(ctx)
	defer cancel()
	all, err := t.cluster.admin.DescribeTopicConfigs(within, found...)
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

// metadata describes the named topics, or all topics if names is nil. If only some topics fail, the error is Failures.
func (t *Topics) metadata(ctx context.Context, names []string) ([]Topic, error) {
	m, err := t.cluster.metadata(ctx, names...)
	if err != nil {
		return nil, err
	}
	topics := []Topic{} // JSON shows an empty list, not null
	failed := Failures{}
	for _, d := range m.Topics.Sorted() {
		if errors.Is(d.Err, kerr.UnknownTopicOrPartition) || errors.Is(d.Err, kerr.InvalidTopicException) {
			failed[d.Topic] = noTopic(d.Topic)
			continue
		}
		if d.Err != nil {
			failed[d.Topic] = fmt.Errorf("topic %s: %w", d.Topic, d.Err)
			continue
		}
		topic := Topic{Name: d.Topic, Internal: d.IsInternal}
		for _, p := range d.Partitions.Sorted() {
			topic.Partitions = append(topic.Partitions, partitionOf(p))
		}
		topics = append(topics, topic)
	}
	return topics, failed.err()
}

func noTopic(name string) error {
	return advise(ListTopics, "topic %s does not exist", name)
}

func partitionOf(p kadm.PartitionDetail) Partition {
	list := func(ids []int32) []int32 { return append([]int32{}, ids...) }
	return Partition{ID: p.Partition, Leader: p.Leader, Replicas: list(p.Replicas), ISR: list(p.ISR), Offline: list(p.OfflineReplicas)}
}

// topicFailures converts per-topic errors to Failures. It returns nil if no topic failed.
func topicFailures(verb string, byTopic map[string]error) error {
	failed := Failures{}
	for name, err := range byTopic {
		if err != nil {
			failed[name] = fmt.Errorf("%s topic %s: %w", verb, name, refusedTopic(name, err))
		}
	}
	return failed.err()
}
