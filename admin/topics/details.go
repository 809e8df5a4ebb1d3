package topics

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/config"
)

// ReplicaSize is the size and lag of one replica.
type ReplicaSize struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Broker    int32  `json:"broker"`
	Dir       string `json:"dir"`
	Bytes     int64  `json:"bytes"`
	// Lag is the number of offsets by which the replica trails the high watermark.
	Lag int64 `json:"lag"`
}

// Sizes returns the size of each replica of the topics, sorted by topic, partition and broker. It omits the replicas of brokers that do not respond
// in time, and future replicas that are being copied to another log directory.
func Sizes(ctx context.Context, c connection.Cluster, topics []Topic) []ReplicaSize {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil || len(topics) == 0 {
		return []ReplicaSize{}
	}
	found := make([][]ReplicaSize, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		req := SizesRequest(topics, b.ID)
		if len(req.Topics) == 0 || b.State == cluster.BrokerFenced {
			return
		}
		resp, err := conn.Send[*kmsg.DescribeLogDirsResponse](ctx, b.Address(), conn.ResponseTimeout, req, conn.Of(c).Access.ConnectOptions()...)
		if err == nil {
			found[i] = sizesOf(resp, b.ID)
		}
	})
	all := append([]ReplicaSize{}, slices.Concat(found...)...)
	slices.SortFunc(all, func(a, b ReplicaSize) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker))
	})
	return all
}

// SizesRequest builds a DescribeLogDirs request for a broker's replicas of the topics.
//
// Unstable: SizesRequest is exported only for kvorum's own packages.
func SizesRequest(topics []Topic, broker int32) *kmsg.DescribeLogDirsRequest {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	for i := range topics {
		of := kmsg.NewDescribeLogDirsRequestTopic()
		of.Topic = topics[i].Name
		for j := range topics[i].Partitions {
			if p := &topics[i].Partitions[j]; slices.Contains(p.Replicas, broker) {
				of.Partitions = append(of.Partitions, p.ID)
			}
		}
		if len(of.Partitions) > 0 {
			req.Topics = append(req.Topics, of)
		}
	}
	return req
}

func sizesOf(resp *kmsg.DescribeLogDirsResponse, broker int32) (all []ReplicaSize) {
	for _, dir := range resp.Dirs {
		for _, topic := range dir.Topics {
			for _, p := range topic.Partitions {
				if !p.IsFuture {
					all = append(all, ReplicaSize{topic.Topic, p.Partition, broker, dir.Dir, p.Size, p.OffsetLag})
				}
			}
		}
	}
	return all
}

// Configs returns all effective configs of a topic, including inherited ones, sorted by name. Configs that are set on the topic have the Source
// DYNAMIC_TOPIC_CONFIG.
func Configs(ctx context.Context, cl connection.Cluster, name string) ([]cluster.BrokerConfig, error) {
	c := conn.Of(cl)
	within, cancel := c.Within(ctx)
	defer cancel()
	all, err := c.Admin.DescribeTopicConfigs(within, name)
	if err != nil {
		return nil, fmt.Errorf("describe the configs of topic %s: %w", name, err)
	}
	configs := []cluster.BrokerConfig{}
	for _, resource := range all {
		if resource.Err != nil {
			return nil, fmt.Errorf("describe the configs of topic %s: %w", name, brokererror.WithMessage(resource.Err, resource.ErrMessage))
		}
		for _, f := range resource.Configs {
			configs = append(configs, topicConfigFrom(f))
		}
	}
	slices.SortFunc(configs, func(a, b cluster.BrokerConfig) int { return strings.Compare(a.Key, b.Key) })
	return configs, nil
}

// topicConfigFrom is like cluster.ConfigFrom for a topic config. Brokers report the default of such a config only as a synonym with the name and unit of
// a broker config, such as log.retention.hours, or not at all. The registry has Apache Kafka's defaults under their topic names.
func topicConfigFrom(f kadm.Config) cluster.BrokerConfig {
	c := cluster.ConfigFrom(f)
	key, known := config.Lookup(config.ScopeTopic, c.Key)
	if known && c.Default == "" && f.Source != kmsg.ConfigSourceDefaultConfig && key.Default.Text != c.Value {
		c.Default = key.Default.Text
	}
	return c
}

// Metadata returns a topic's partitions without its configs. Unlike Describe, it does not require the DESCRIBE_CONFIGS permission.
func Metadata(ctx context.Context, c connection.Cluster, name string) (Topic, error) {
	found, err := Lookup(ctx, c, []string{name})
	if err != nil {
		return Topic{}, err
	}
	if len(found) == 0 {
		return Topic{}, conn.NoTopic(name)
	}
	return found[0], nil
}
