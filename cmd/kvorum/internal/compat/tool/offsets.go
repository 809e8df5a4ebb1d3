package tool

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListOffsets sends ListOffsets to the partition leaders. It does not use kadm, which returns the log end offset if no record matches a timestamp; the
// Apache Kafka tool prints nothing in that case.
func (t *Base) ListOffsets(ctx context.Context, chosen []kadm.PartitionDetail, at int64) (map[string]map[int32]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for _, p := range chosen {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.Topic {
			topic := kmsg.NewListOffsetsRequestTopic()
			topic.Topic = p.Topic
			req.Topics = append(req.Topics, topic)
		}
		one := kmsg.NewListOffsetsRequestTopicPartition()
		one.Partition, one.Timestamp = p.Partition, at
		last := &req.Topics[len(req.Topics)-1]
		last.Partitions = append(last.Partitions, one)
	}
	found := map[string]map[int32]int64{}
	for _, shard := range t.Client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			if found[topic.Topic] == nil { // each leader responds only for its own partitions
				found[topic.Topic] = map[int32]int64{}
			}
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, fmt.Errorf("%s-%d: %w", topic.Topic, p.Partition, err)
				}
				found[topic.Topic][p.Partition] = p.Offset
			}
		}
	}
	return found, nil
}

// OffsetTimes maps names to the special timestamps of ListOffsetsRequest.
var OffsetTimes = map[string]int64{"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6}
