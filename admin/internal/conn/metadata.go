package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/internal/brokererror"
	"kvorum/protocol/errcode"
)

// Describe returns the DescribeCluster response of the seed broker, or of another broker if the connection to the seed broker fails.
func (c *Cluster) Describe(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	within, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	got, err := c.Client.SeedBrokers()[0].Request(within, req)
	if len(c.Access.peers) > 0 && (closedByPeer(err) || dialFailed(err)) {
		got, err = c.Client.Request(within, req)
	}
	if err == nil {
		err = errcode.Code(got.(*kmsg.DescribeClusterResponse).ErrorCode).Err()
	}
	if err != nil {
		return nil, fmt.Errorf("list brokers: %w", err)
	}
	return got.(*kmsg.DescribeClusterResponse), nil
}

// Metadata returns the metadata of the given topics, or of all topics if none is given.
func (c *Cluster) Metadata(ctx context.Context, topics ...string) (kadm.Metadata, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	// Plans need current metadata. Without this option the client may return cached metadata, in which a broker or a partition assignment is out of
	// date.
	m, err := c.Admin.Metadata(kadm.WithAuthorizedOps(ctx), topics...)
	if err != nil {
		return m, fmt.Errorf("fetch cluster metadata: %w", err)
	}
	return m, nil
}

// AllTopics returns the current metadata of all topics, sorted by name and partition. It is several times faster than Metadata on a large cluster,
// because it bypasses the client's metadata cache, and neither builds maps nor has the broker compute authorized operations.
func (c *Cluster) AllTopics(ctx context.Context) (*kmsg.MetadataResponse, error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	// A request for no topics finds a broker that responds, and refreshes the client's list of brokers.
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	first := c.Client.RequestSharded(ctx, req)[0]
	if first.Err != nil {
		return nil, fmt.Errorf("fetch cluster metadata: %w", first.Err)
	}
	got, err := c.Client.Broker(int(first.Meta.NodeID)).Request(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil { // That broker has failed in between, so the client must choose another one.
		if got, err = c.Client.Request(ctx, kmsg.NewPtrMetadataRequest()); err != nil {
			return nil, fmt.Errorf("fetch cluster metadata: %w", err)
		}
	}
	resp := got.(*kmsg.MetadataResponse)
	slices.SortFunc(resp.Topics, func(a, b kmsg.MetadataResponseTopic) int { return strings.Compare(OrEmpty(a.Topic), OrEmpty(b.Topic)) })
	for i := range resp.Topics {
		slices.SortFunc(resp.Topics[i].Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	return resp, nil
}

// TopicDetails converts the topics of a Metadata response.
func TopicDetails(topics []kmsg.MetadataResponseTopic) kadm.TopicDetails {
	details := make(kadm.TopicDetails, len(topics))
	for i := range topics {
		t, name := &topics[i], OrEmpty(topics[i].Topic)
		partitions := make(kadm.PartitionDetails, len(t.Partitions))
		for j := range t.Partitions {
			p := &t.Partitions[j]
			partitions[p.Partition] = kadm.PartitionDetail{
				Topic: name, Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR,
				OfflineReplicas: p.OfflineReplicas, Err: kerr.ErrorForCode(p.ErrorCode),
			}
		}
		details[name] = kadm.TopicDetail{Topic: name, ID: t.TopicID, IsInternal: t.IsInternal, Partitions: partitions, Err: kerr.ErrorForCode(t.ErrorCode)}
	}
	return details
}

// CheckTopics returns an error if one of the topics does not exist.
func (c *Cluster) CheckTopics(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil // an empty list would request all topics
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	found, err := c.Admin.ListTopics(ctx, topics...)
	if err != nil {
		return fmt.Errorf("look up topics: %w", err)
	}
	for _, t := range topics {
		if !found.Has(t) || errors.Is(found[t].Err, kerr.InvalidTopicException) { // an invalid name is most likely a pattern
			return NoTopic(t)
		}
	}
	return nil
}

// NoTopic returns the error for a topic that does not exist.
func NoTopic(name string) error {
	return advice.Attach(noTopicError(name), advice.Advice{Step: advice.ListTopics})
}

// noTopicError matches the broker's error code, so that a caller can retry while a broker has not applied a new topic.
type noTopicError string

func (e noTopicError) Error() string        { return fmt.Sprintf("topic %s does not exist", string(e)) }
func (e noTopicError) Is(target error) bool { return target == kerr.UnknownTopicOrPartition }

// ID returns the cluster ID.
func (c *Cluster) ID(ctx context.Context) (string, error) {
	described, err := c.Describe(ctx)
	if err != nil {
		return "", err
	}
	return described.ClusterID, nil
}

// SendUnregister removes the registration of a broker without checking any precondition.
func SendUnregister(ctx context.Context, c *Cluster, id int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	within, cancel := c.Within(ctx)
	defer cancel()
	resp, err := req.RequestWith(within, c.Client)
	if err == nil {
		message := ""
		if resp.ErrorMessage != nil {
			message = *resp.ErrorMessage
		}
		err = brokererror.WithMessage(kerr.ErrorForCode(resp.ErrorCode), message)
	}
	if err != nil {
		return fmt.Errorf("unregister broker %d: %w", id, err)
	}
	return nil
}
