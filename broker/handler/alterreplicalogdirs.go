package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// alterReplicaLogDirs handles AlterReplicaLogDirs (key 34, versions 1 and 2; KIP-113, KafkaApis.handleAlterReplicaLogDirsRequest). It starts to move
// replicas between this broker's log directories. The response confirms only that the moves have started, and DescribeLogDirs shows their progress.
// As in Apache Kafka, the last directory wins if a partition is listed twice.
func (h *Handlers) alterReplicaLogDirs(_ context.Context, c *call, req *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	wanted := map[kafka.TopicPartition]string{}
	var order []kafka.TopicPartition
	for i := range req.Dirs {
		for _, t := range req.Dirs[i].Topics {
			for _, n := range t.Partitions {
				p := kafka.TopicPartition{Topic: t.Topic, Partition: kafka.PartitionID(n)}
				if _, twice := wanted[p]; !twice {
					order = append(order, p)
				}
				wanted[p] = req.Dirs[i].Dir
			}
		}
	}
	topics := positions[string]{}
	for _, p := range order {
		out := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
		out.Partition = int32(p.Partition)
		if err := h.cfg.Replicas.AlterLogDir(p, wanted[p]); err != nil {
			c.cfg.Log.Warn("cannot move replica to another log directory", "replica", p.String(), "directory", wanted[p], "error", err)
			out.ErrorCode = int16(errcode.CodeOf(err))
		}
		t := topics.entry(&res.Topics, p.Topic, kmsg.AlterReplicaLogDirsResponseTopic{Topic: p.Topic})
		t.Partitions = append(t.Partitions, out)
	}
	return res
}
