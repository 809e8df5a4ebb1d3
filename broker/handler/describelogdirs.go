package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// LogDirs provides access to this broker's log directories. It is implemented by logdirs.Dirs.
type LogDirs interface {
	Describe() []logdirs.DirectoryState
	// RetainedLogs returns the logs of deleted topics that can be restored. Hold protects a topic's retained logs from removal for a few minutes, and Purge
	// removes them.
	RetainedLogs() []logdirs.RetainedLog
	Hold(kafka.TopicID)
	Purge(kafka.TopicID)
}

// describeLogDirs handles DescribeLogDirs (key 35, versions 1 to 5; KIP-113, KafkaApis.handleDescribeLogDirsRequest). It lists the replicas of the
// requested partitions in each log directory. A null topic list means all partitions. A failed directory reports only KAFKA_STORAGE_ERROR. v4 adds
// the disk size, and v5 adds whether the directory is cordoned.
func (h *Handlers) describeLogDirs(_ context.Context, c *call, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	wanted := map[kafka.TopicPartition]bool{}
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			wanted[kafka.TopicPartition{Topic: req.Topics[i].Topic, Partition: kafka.PartitionID(p)}] = true
		}
	}
	for _, d := range h.cfg.LogDirs.Describe() {
		out := kmsg.NewDescribeLogDirsResponseDir()
		out.Dir, out.TotalBytes, out.UsableBytes = d.Path, d.TotalBytes, d.UsableBytes
		out.IsCordoned = d.Cordoned && !c.image.MetadataVersion().Before(image.MV43IV0)
		if d.Err != nil {
			out.ErrorCode = int16(errcode.KafkaStorageError)
		}
		byTopic := map[string]int{}
		for _, r := range d.Replicas {
			if req.Topics != nil && !wanted[r.Partition] {
				continue
			}
			at, ok := byTopic[r.Partition.Topic]
			if !ok {
				at = len(out.Topics)
				byTopic[r.Partition.Topic] = at
				out.Topics = append(out.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: r.Partition.Topic})
			}
			out.Topics[at].Partitions = append(out.Topics[at].Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{
				Partition: int32(r.Partition.Partition), Size: r.SizeBytes, OffsetLag: r.OffsetLag, IsFuture: r.Future,
			})
		}
		res.Dirs = append(res.Dirs, out)
	}
	return res
}
