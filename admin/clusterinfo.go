package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ClusterInfo is a summary of a cluster.
type ClusterInfo struct {
	ClusterID string `json:"cluster_id"`
	// Controller is the controller ID from the Metadata response. It is an arbitrary live broker, which forwards requests to the active controller.
	Controller int32        `json:"controller"`
	Brokers    []BrokerInfo `json:"brokers"`
	Features   []Feature    `json:"features"`
	// FeaturesEpoch is the metadata offset of the last feature change.
	FeaturesEpoch int64 `json:"features_epoch"`
	Topics        int   `json:"topics"`
	Partitions    int   `json:"partitions"`
	Replicas      int   `json:"replicas"`
}

// Feature is a finalized feature level and the range of levels that the broker supports.
type Feature struct {
	Name  string `json:"name"`
	Level int16  `json:"level"`
	Min   int16  `json:"supported_min"`
	Max   int16  `json:"supported_max"`
}

// metadata returns the metadata of the given topics, or of all topics if none is given.
func (c *Cluster) metadata(ctx context.Context, topics ...string) (kadm.Metadata, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	// Plans need current metadata. Without this option the client may return cached metadata, in which a broker or a partition assignment is out of
	// date.
	m, err := c.admin.Metadata(kadm.WithAuthorizedOps(ctx), topics...)
	if err != nil {
		return m, fmt.Errorf("fetch cluster metadata: %w", err)
	}
	return m, nil
}

// Info returns a summary of the cluster and its brokers.
func (c *Cluster) Info(ctx context.Context) (*ClusterInfo, error) {
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	m, err := c.metadata(ctx)
	if err != nil {
		return nil, err
	}
	info := &ClusterInfo{ClusterID: m.Cluster, Controller: m.Controller, Brokers: brokers, Topics: len(m.Topics), Features: []Feature{}}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		info.Partitions++
		info.Replicas += len(p.Replicas)
	})
	countReplicas(brokers, m.Topics)
	return info, c.features(ctx, info)
}

// countReplicas sets the leader and replica counts of each broker.
func countReplicas(brokers []BrokerInfo, topics kadm.TopicDetails) {
	leaders, replicas := map[int32]int{}, map[int32]int{}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		leaders[p.Leader]++
		for _, r := range p.Replicas {
			replicas[r]++
		}
	})
	for i := range brokers {
		b := &brokers[i]
		b.Leaders, b.Replicas = leaders[b.ID], replicas[b.ID]
	}
}

// features fills in the finalized features. One broker is enough, because all brokers read them from the metadata log.
func (c *Cluster) features(ctx context.Context, info *ClusterInfo) error {
	ctx, cancel := c.within(ctx)
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1"
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return fmt.Errorf("describe features: %w", err)
	}
	info.FeaturesEpoch = resp.FinalizedFeaturesEpoch
	for _, f := range resp.FinalizedFeatures {
		feature := Feature{Name: f.Name, Level: f.MaxVersionLevel}
		for _, s := range resp.SupportedFeatures {
			if s.Name == f.Name {
				feature.Min, feature.Max = s.MinVersion, s.MaxVersion
			}
		}
		info.Features = append(info.Features, feature)
	}
	slices.SortFunc(info.Features, func(a, b Feature) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// BrokerConfig is a config of one broker, or a cluster-wide default.
type BrokerConfig struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	// Source is where the value was set: DYNAMIC_BROKER_CONFIG for this broker, DYNAMIC_DEFAULT_BROKER_CONFIG for all brokers, STATIC_BROKER_CONFIG for
	// server.properties, or DEFAULT_CONFIG.
	Source string `json:"source"`
	// Default is the default value, if it is known and differs from Value.
	Default   string `json:"default,omitempty"`
	Sensitive bool   `json:"sensitive,omitempty"`
}

// BrokerConfigs returns the configs of a broker, or the cluster-wide defaults if broker is negative.
func (c *Cluster) BrokerConfigs(ctx context.Context, broker int32) ([]BrokerConfig, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	all, err := c.admin.DescribeBrokerConfigs(ctx, oneBroker(broker)...)
	if err != nil {
		return nil, fmt.Errorf("describe the configs of %s: %w", nameOf(broker), c.orNoBroker(ctx, broker, err))
	}
	configs := []BrokerConfig{}
	for _, resource := range all {
		if resource.Err != nil {
			return nil, fmt.Errorf("describe the configs of %s: %w", nameOf(broker), refused(resource.Err, resource.ErrMessage))
		}
		for _, f := range resource.Configs {
			configs = append(configs, brokerConfig(f))
		}
	}
	slices.SortFunc(configs, func(a, b BrokerConfig) int { return strings.Compare(a.Key, b.Key) })
	return configs, nil
}

func brokerConfig(f kadm.Config) BrokerConfig {
	b := BrokerConfig{Key: f.Key, Value: f.MaybeValue(), Source: f.Source.String(), Sensitive: f.Sensitive}
	for _, s := range f.Synonyms {
		if s.Key == f.Key && s.Source == kmsg.ConfigSourceDefaultConfig && s.Value != nil && *s.Value != b.Value {
			b.Default = *s.Value
		}
	}
	return b
}

// AlterBrokerConfigs sets and removes configs of a broker, or cluster-wide defaults if broker is negative. If dryRun is set, it only validates the
// change.
func (c *Cluster) AlterBrokerConfigs(ctx context.Context, broker int32, set map[string]string, remove []string, dryRun bool) error {
	var changes []kadm.AlterConfig
	for _, key := range slices.Sorted(maps.Keys(set)) {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: kadm.StringPtr(set[key])})
	}
	for _, key := range remove {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
	}
	ctx, cancel := c.within(ctx)
	defer cancel()
	alter := c.admin.AlterBrokerConfigs
	if dryRun {
		alter = c.admin.ValidateAlterBrokerConfigs
	}
	responses, err := alter(ctx, changes, oneBroker(broker)...)
	if err != nil {
		return fmt.Errorf("alter the configs of %s: %w", nameOf(broker), c.orNoBroker(ctx, broker, err))
	}
	var all []error
	for _, a := range responses {
		if a.Err != nil {
			all = append(all, fmt.Errorf("alter the configs of %s: %w", nameOf(broker), refused(a.Err, a.ErrMessage)))
		}
	}
	return errors.Join(all...)
}

// orNoBroker returns a broker-not-found error if id is not registered, and err otherwise.
func (c *Cluster) orNoBroker(ctx context.Context, id int32, err error) error {
	if id < 0 {
		return err
	}
	brokers, failed := c.registered(ctx)
	if failed != nil || slices.ContainsFunc(brokers, func(b BrokerInfo) bool { return b.ID == id }) {
		return err
	}
	return noBroker(id)
}

func oneBroker(id int32) []int32 {
	if id < 0 {
		return nil
	}
	return []int32{id}
}

func nameOf(broker int32) string {
	if broker < 0 {
		return "all brokers"
	}
	return fmt.Sprintf("broker %d", broker)
}
