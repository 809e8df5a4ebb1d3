package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Partition sends the requests that concern one partition.
type Partition struct {
	*Client
	Topic string
	Index int32
}

// Create creates a topic with one partition on the given brokers, of which the first one leads.
func (c *Client) Create(topic string, configs map[string]string, replicas ...int32) Partition {
	c.t.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	for name, value := range configs {
		request.Topics[0].Configs = append(request.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	c.Eventually("the creation of "+topic, func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		switch result := response.Topics[0]; result.ErrorCode {
		case kerr.InvalidConfig.Code:
			c.t.Fatalf("create %s: %s", topic, *result.ErrorMessage)
		case kerr.TopicAlreadyExists.Code: // The response to an earlier attempt was lost.
		default:
			err = kerr.ErrorForCode(result.ErrorCode)
		}
		return err
	})
	p := Partition{Client: c, Topic: topic}
	p.AwaitISR(replicas...)
	return p
}

// String returns the name of the partition's directory.
func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// Describe returns one broker's current metadata of the partition, and the topic ID.
func (p Partition) Describe(ctx context.Context) (kmsg.MetadataResponseTopicPartition, [16]byte, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.Topic}}
	response, err := request.RequestWith(ctx, p.client)
	if err == nil {
		topic := response.Topics[0]
		if i := slices.IndexFunc(topic.Partitions, func(d kmsg.MetadataResponseTopicPartition) bool { return d.Partition == p.Index }); i >= 0 {
			return topic.Partitions[i], topic.TopicID, nil
		}
		err = errors.Join(fmt.Errorf("%s does not exist", p), kerr.ErrorForCode(topic.ErrorCode))
	}
	return kmsg.MetadataResponseTopicPartition{}, [16]byte{}, err
}

// AwaitISR waits until the partition has a leader and exactly the given in-sync replicas.
func (p Partition) AwaitISR(want ...int32) {
	p.t.Helper()
	p.Eventually(fmt.Sprintf("the ISR of %s to be %v", p, want), func(ctx context.Context) error {
		d, _, err := p.Describe(ctx)
		if err == nil && (d.Leader < 0 || !slices.Equal(slices.Sorted(slices.Values(d.ISR)), slices.Sorted(slices.Values(want)))) {
			err = fmt.Errorf("leader %d, ISR %v, replicas %v", d.Leader, d.ISR, d.Replicas)
		}
		return err
	})
}

// Reassign moves the partition to the given brokers, waits until all of them are in sync, and makes the first one the leader.
func (p Partition) Reassign(replicas ...int32) {
	p.t.Helper()
	p.Eventually("the reassignment of "+p.String(), func(ctx context.Context) error {
		responses, err := p.Admin().AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{p.Topic: {p.Index: replicas}})
		return errors.Join(err, responses.Error())
	})
	p.AwaitISR(replicas...)
	p.Elect(kadm.ElectPreferredReplica, replicas[0])
}

// Elect requests elections until the given broker leads the partition.
func (p Partition) Elect(how kadm.ElectLeadersHow, leader int32) {
	p.t.Helper()
	p.Eventually(fmt.Sprintf("broker %d to lead %s", leader, p), func(ctx context.Context) error {
		d, _, err := p.Describe(ctx)
		if err != nil || d.Leader == leader {
			return err
		}
		results, err := p.Admin().ElectLeaders(ctx, how, kadm.TopicsSet{p.Topic: {p.Index: {}}})
		return errors.Join(fmt.Errorf("leader %d, ISR %v", d.Leader, d.ISR), err, results[p.Topic][p.Index].Err)
	})
}

// DeleteRecords raises the log start offset. When it returns, all in-sync replicas know the new offset.
func (p Partition) DeleteRecords(before int64) {
	p.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(p.Topic, p.Index, before, -1)
	p.Eventually("DeleteRecords on "+p.String(), func(ctx context.Context) error {
		responses, err := p.Admin().DeleteRecords(ctx, offsets)
		return errors.Join(err, responses.Error())
	})
}

// The special timestamps of a ListOffsets request.
const (
	Latest          = -1
	Earliest        = -2
	MaxTimestamp    = -3
	EarliestLocal   = -4
	LatestTiered    = -5
	EarliestPending = -6
)

// ListOffset sends a ListOffsets request to the leader.
func (p Partition) ListOffset(ctx context.Context, timestamp int64) (kmsg.ListOffsetsResponseTopicPartition, error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = p.Index, timestamp
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	response, err := request.RequestWith(ctx, p.client)
	if err != nil {
		return kmsg.ListOffsetsResponseTopicPartition{}, err
	}
	result := response.Topics[0].Partitions[0]
	return result, kerr.ErrorForCode(result.ErrorCode)
}

// Offset returns the first successful result of ListOffset.
func (p Partition) Offset(timestamp int64) int64 {
	p.t.Helper()
	return p.AwaitOffset(timestamp, "be listed", func(int64) bool { return true })
}

// AwaitOffset waits until the result of ListOffset meets a condition, and returns it.
func (p Partition) AwaitOffset(timestamp int64, condition string, met func(offset int64) bool) (offset int64) {
	p.t.Helper()
	p.Eventually(fmt.Sprintf("the offset of %s for timestamp %d to %s", p, timestamp, condition), func(ctx context.Context) error {
		result, err := p.ListOffset(ctx, timestamp)
		if offset = result.Offset; err == nil && !met(offset) {
			err = fmt.Errorf("it is %d", offset)
		}
		return err
	})
	return offset
}

// Position is an offset in a partition.
type Position struct {
	Partition
	Offset int64
}

// Fetch sends one Fetch request to a broker, without a retry. The results have the order of the positions, which must be in different topics.
func (c *Client) Fetch(ctx context.Context, broker int32, from ...Position) ([]kmsg.FetchResponseTopicPartition, error) {
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes = 500, 1
	for _, position := range from {
		_, id, err := position.Describe(ctx)
		if err != nil {
			return nil, err
		}
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = position.Index, position.Offset, 1<<20
		request.Topics = append(request.Topics,
			kmsg.FetchRequestTopic{Topic: position.Topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}})
	}
	response, err := request.RequestWith(ctx, c.client.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	var results []kmsg.FetchResponseTopicPartition
	for _, topic := range request.Topics {
		i := slices.IndexFunc(response.Topics, func(r kmsg.FetchResponseTopic) bool { return r.TopicID == topic.TopicID })
		if i < 0 {
			return nil, errors.Join(fmt.Errorf("the Fetch response lacks %s", topic.Topic), kerr.ErrorForCode(response.ErrorCode))
		}
		results = append(results, response.Topics[i].Partitions[0])
	}
	return results, nil
}
