//go:build processes

package mixedcluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
)

// A broker applies a metadata change shortly after the client gets the response, and Apache Kafka's tools may query any broker. Before a tool lists
// something, the test therefore polls each running broker until it has applied the change.

// everyBroker polls each running broker until known reports true for it.
func (s *scenario) everyBroker(what string, known func(context.Context, *kgo.Broker) (bool, error)) {
	s.Helper()
	for _, address := range s.bootstrap {
		s.until(fmt.Sprintf("%s to report %s", address, what), func() (ok bool, err error) {
			err = peer.Request(s.ctx, address, func(ctx context.Context, b *kgo.Broker) error {
				ok, err = known(ctx, b)
				return err
			})
			return ok, err
		})
	}
}

// awaitTopics waits until every broker has exactly these non-internal topics.
func (s *scenario) awaitTopics(names ...string) {
	s.Helper()
	s.everyBroker(fmt.Sprintf("exactly the topics %v", names), func(ctx context.Context, b *kgo.Broker) (bool, error) {
		topics, err := metadata(ctx, b)
		var have []string
		for _, t := range topics {
			if !t.IsInternal {
				have = append(have, *t.Topic)
			}
		}
		slices.Sort(have)
		return slices.Equal(have, names), err
	})
}

// awaitPartition waits until every broker reports the given leader (0 for any) and ISR for partition 0 of the topic.
func (s *scenario) awaitPartition(topic string, leader int32, isr ...int32) {
	s.Helper()
	s.everyBroker(fmt.Sprintf("%s-0 with leader %d and ISR %v", topic, leader, isr),
		func(ctx context.Context, b *kgo.Broker) (bool, error) {
			topics, err := metadata(ctx, b)
			for _, t := range topics {
				for _, p := range t.Partitions {
					if *t.Topic == topic && p.Partition == 0 {
						slices.Sort(p.ISR)
						return slices.Equal(p.ISR, isr) && (leader == 0 || p.Leader == leader) && len(p.Replicas) >= len(isr), nil
					}
				}
			}
			return false, err
		})
}

// awaitPartitions waits until every broker reports n partitions for the topic.
func (s *scenario) awaitPartitions(topic string, n int) {
	s.Helper()
	s.everyBroker(fmt.Sprintf("%d partitions of %s", n, topic), func(ctx context.Context, b *kgo.Broker) (bool, error) {
		topics, err := metadata(ctx, b)
		for _, t := range topics {
			if *t.Topic == topic {
				return len(t.Partitions) == n, err
			}
		}
		return false, err
	})
}

// metadata requests the metadata of all topics from a broker.
func metadata(ctx context.Context, b *kgo.Broker) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

// awaitConfigs waits until every broker reports n topic-level config overrides for the topic.
func (s *scenario) awaitConfigs(topic string, n int) {
	s.Helper()
	s.everyBroker(fmt.Sprintf("%d config overrides for %s", n, topic), func(ctx context.Context, b *kgo.Broker) (bool, error) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, topic
		req.Resources = append(req.Resources, resource)
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return false, err
		}
		own := 0
		for _, r := range resp.Resources {
			for _, c := range r.Configs {
				if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
					own++
				}
			}
		}
		return own == n, nil
	})
}

// awaitACLs waits until every broker has n ACLs.
func (s *scenario) awaitACLs(n int) {
	s.Helper()
	s.everyBroker(fmt.Sprintf("%d ACLs", n), func(ctx context.Context, b *kgo.Broker) (bool, error) {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return false, err
		}
		entries := 0
		for _, r := range resp.Resources {
			entries += len(r.ACLs)
		}
		return entries == n, nil
	})
}

// awaitQuotas waits until every broker has quotas for n entities. The metadata log is totally ordered, so a broker that has a quota also has the
// credentials that were written before it.
func (s *scenario) awaitQuotas(n int) {
	s.Helper()
	s.everyBroker(fmt.Sprintf("quotas for %d entities", n), func(ctx context.Context, b *kgo.Broker) (bool, error) {
		resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, b)
		if err != nil {
			return false, err
		}
		return len(resp.Entries) == n, nil
	})
}
