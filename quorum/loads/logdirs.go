package loads

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
	"kvorum/security/link"
)

// describeLogDirs queries a broker that does not serve DescribeLoad.
func describeLogDirs(ctx context.Context, conn *link.Conn, versions *kmsg.ApiVersionsResponse, im *image.Image, q load.Query) (load.Broker, error) {
	req := logDirsRequest(im, q)
	i := slices.IndexFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == req.Key() })
	if i < 0 {
		return load.Broker{}, errors.New("the broker serves neither DescribeLoad nor DescribeLogDirs")
	}
	api, _ := protocol.Lookup(protocol.Key(req.Key()))
	req.Version = min(versions.ApiKeys[i].MaxVersion, api.Max)
	body, err := conn.Do(ctx, req)
	if err != nil {
		return load.Broker{}, err
	}
	return fromLogDirs(im, body.(*kmsg.DescribeLogDirsResponse))
}

func logDirsRequest(im *image.Image, q load.Query) *kmsg.DescribeLogDirsRequest {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	if q.All {
		return req
	}
	var partitions []kafka.TopicPartition
	for _, key := range q.Partitions {
		partitions = append(partitions, kafka.TopicPartition{Topic: im.Topic(key.Topic).Name, Partition: key.Partition})
	}
	slices.SortFunc(partitions, kafka.TopicPartition.Compare)
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // A null list would request all partitions.
	for topic, ids := range kafka.ByTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: ids})
	}
	return req
}

// fromLogDirs converts a DescribeLogDirs response. Its sizes cover only local segments, in Apache Kafka too.
func fromLogDirs(im *image.Image, resp *kmsg.DescribeLogDirsResponse) (load.Broker, error) {
	if resp.ErrorCode != 0 {
		return load.Broker{}, rejected("DescribeLogDirs", "DESCRIBE", resp.ErrorCode)
	}
	if len(resp.Dirs) == 0 { // Before version 3, the response has no error code.
		return load.Broker{}, rejected("DescribeLogDirs", "DESCRIBE", int16(errcode.ClusterAuthorizationFailed))
	}
	b := load.Broker{SizesOnly: true, Replicas: map[load.Key]load.Replica{}}
	for dir, d := range resp.Dirs {
		b.Dirs = append(b.Dirs, load.Dir{
			Path: d.Dir, TotalBytes: d.TotalBytes, UsableBytes: d.UsableBytes, Offline: d.ErrorCode != 0, Cordoned: d.IsCordoned,
		})
		for _, t := range d.Topics {
			topic := im.TopicByName(t.Topic)
			for _, p := range t.Partitions {
				if id := kafka.PartitionID(p.Partition); topic != nil && !p.IsFuture && p.Size >= 0 {
					b.Replicas[load.Key{Topic: topic.ID, Partition: id}] = load.Replica{Partition: id, Dir: dir, Bytes: p.Size}
				}
			}
		}
	}
	return b, nil
}
