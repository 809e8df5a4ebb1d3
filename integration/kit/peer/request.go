package peer

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// requestTimeout limits one request to one server.
const requestTimeout = 5 * time.Second

type optionsKey struct{}

// WithClientOptions returns a context that makes Request connect with additional options, such as TLS and SASL for a secured cluster.
func WithClientOptions(ctx context.Context, options ...kgo.Opt) context.Context {
	return context.WithValue(ctx, optionsKey{}, options)
}

// ClientOptions returns the options passed to WithClientOptions, or nil for an unsecured cluster.
func ClientOptions(ctx context.Context) []kgo.Opt {
	options, _ := ctx.Value(optionsKey{}).([]kgo.Opt)
	return options
}

// Request connects to one kvorum or Apache Kafka server and calls request once.
func Request(ctx context.Context, address string, request func(context.Context, *kgo.Broker) error) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(address)}, ClientOptions(ctx)...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return request(ctx, client.SeedBrokers()[0])
}

// Brokers returns the broker IDs in a broker's metadata, which are the brokers that it knows to be unfenced.
func Brokers(ctx context.Context, address string) (ids []int32, err error) {
	err = Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{} // no topics
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		for _, broker := range resp.Brokers {
			ids = append(ids, broker.NodeID)
		}
		return nil
	})
	return ids, err
}

// DescribeQuorum sends a DescribeQuorum request to a kvorum or Apache Kafka server. It returns the top-level error and the partition error of the
// response, each nil on success.
func DescribeQuorum(ctx context.Context, address string) (top, partition, err error) {
	err = Request(ctx, address, func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrDescribeQuorumRequest()
		topic := kmsg.NewDescribeQuorumRequestTopic()
		topic.Topic = kafka.MetadataTopic
		topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(ctx, b)
		if err != nil {
			return err
		}
		top = kerr.ErrorForCode(resp.ErrorCode)
		if top == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
			return fmt.Errorf("the DescribeQuorum response has %d topics", len(resp.Topics))
		}
		if top == nil {
			partition = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		return nil
	})
	return top, partition, err
}

// IsLeader reports whether a kvorum or Apache Kafka controller is the active controller. A standby controller responds with a not-leader error, for
// which IsLeader returns false and no error.
func IsLeader(ctx context.Context, address string) (leads bool, err error) {
	top, partition, err := DescribeQuorum(ctx, address)
	switch respErr := cmp.Or(top, partition); {
	case err != nil:
		return false, err
	case respErr == kerr.NotLeaderForPartition, respErr == kerr.NotController:
		return false, nil
	default:
		return respErr == nil, respErr
	}
}
