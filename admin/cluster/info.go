package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// Info is a summary of a cluster.
type Info struct {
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

// Describe returns a summary of the cluster and its brokers.
func Describe(ctx context.Context, cl connection.Cluster) (*Info, error) {
	c := conn.Of(cl)
	brokers, err := Brokers(ctx, c)
	if err != nil {
		return nil, err
	}
	m, err := c.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	info := &Info{ClusterID: conn.OrEmpty(m.ClusterID), Controller: m.ControllerID, Brokers: brokers, Topics: len(m.Topics), Features: []Feature{}}
	info.countPartitions(m.Topics)
	return info, features(ctx, c, info)
}

// countPartitions sets the partition and replica counts of the cluster, and the leader and replica counts of each broker.
func (info *Info) countPartitions(topics []kmsg.MetadataResponseTopic) {
	leaders, replicas := map[int32]int{}, map[int32]int{}
	for i := range topics {
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			info.Partitions++
			info.Replicas += len(p.Replicas)
			leaders[p.Leader]++
			for _, r := range p.Replicas {
				replicas[r]++
			}
		}
	}
	for i := range info.Brokers {
		b := &info.Brokers[i]
		b.Leaders, b.Replicas = leaders[b.ID], replicas[b.ID]
	}
}

// features fills in the finalized features. One broker is enough, because all brokers read them from the metadata log.
func features(ctx context.Context, c *conn.Cluster, info *Info) error {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = conn.ClientID, "1"
	resp, err := req.RequestWith(ctx, c.Client)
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

// orNoBroker returns a broker-not-found error if id is not registered, and err otherwise.
func orNoBroker(ctx context.Context, c *conn.Cluster, id int32, err error) error {
	if id < 0 {
		return err
	}
	brokers, failed := Registered(ctx, c)
	if failed != nil || slices.ContainsFunc(brokers, func(b BrokerInfo) bool { return b.ID == id }) {
		return err
	}
	return noBroker(id)
}

func nameOf(broker int32) string {
	if broker < 0 {
		return "all brokers"
	}
	return fmt.Sprintf("broker %d", broker)
}
