package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// describeLogDirs handles DescribeLogDirs (key 35, versions 1 to 5; KIP-113, KafkaApis.handleDescribeLogDirsRequest). It lists the replicas of the
// requested partitions in each log directory. A null topic list means all partitions. A failed directory reports only KAFKA_STORAGE_ERROR. v4 adds
// the disk size, and v5 adds whether the directory is cordoned.
func (h *Handlers) describeLogDirs(_ context.Context, c *call, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	for _, d := range h.logDirsWith(req.Topics) {
		out := kmsg.NewDescribeLogDirsResponseDir()
		out.Dir, out.TotalBytes, out.UsableBytes = d.Path, d.TotalBytes, d.UsableBytes
		out.IsCordoned = d.Cordoned && !c.image.MetadataVersion().Before(image.MV43IV0)
		if d.Err != nil {
			out.ErrorCode = int16(errcode.KafkaStorageError)
		}
		topics := make(positions[string], len(d.Replicas))
		for _, r := range d.Replicas {
			t := topics.entry(&out.Topics, r.Partition.Topic, kmsg.DescribeLogDirsResponseDirTopic{Topic: r.Partition.Topic})
			t.Partitions = append(t.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{
				Partition: int32(r.Partition.Partition), Size: r.SizeBytes, OffsetLag: r.OffsetLag, IsFuture: r.Future,
			})
		}
		res.Dirs = append(res.Dirs, out)
	}
	return res
}

// logDirsWith describes the log directories with the replicas of the requested partitions, or with all replicas if topics is nil.
func (h *Handlers) logDirsWith(topics []kmsg.DescribeLogDirsRequestTopic) []logdirs.DirectoryState {
	if topics == nil {
		return h.cfg.LogDirs.Describe()
	}
	wanted := make(map[kafka.TopicPartition]bool, len(topics))
	for i := range topics {
		for _, p := range topics[i].Partitions {
			wanted[partitionOf(topics[i].Topic, p)] = true
		}
	}
	return h.cfg.LogDirs.DescribeOnly(func(p kafka.TopicPartition) bool { return wanted[p] })
}
