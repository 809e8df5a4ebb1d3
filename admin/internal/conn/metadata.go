package conn

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/advice"
	"kvorum/protocol/errcode"
)

// Describe returns the DescribeCluster response of the bootstrap broker that responded first.
func (c *Cluster) Describe(ctx context.Context) (*kmsg.DescribeClusterResponse, error) {
	within, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	got, err := c.Client.SeedBrokers()[0].Request(within, req)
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
	return advice.Errorf(advice.ListTopics, "topic %s does not exist", name)
}

// ID returns the cluster ID.
func (c *Cluster) ID(ctx context.Context) (string, error) {
	described, err := c.Describe(ctx)
	if err != nil {
		return "", err
	}
	return described.ClusterID, nil
}
