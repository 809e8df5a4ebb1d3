package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
)

// describeLoad handles a kvorum-specific request. It reports this broker's disk usage and traffic, which the balancer plans with.
func (h *Handlers) describeLoad(_ context.Context, c *call, req *protocol.DocumentRequest) kmsg.Response {
	q, err := load.ParseQuery(req.Document)
	if err != nil {
		return c.failure(errcode.New(errcode.InvalidRequest, "invalid DescribeLoad document: %v", err))
	}
	wanted := make(map[kafka.TopicPartition]bool, len(q.Partitions))
	for _, p := range q.Partitions {
		if t := c.image.Topic(p.Topic); t != nil {
			wanted[kafka.TopicPartition{Topic: t.Name, Partition: p.Partition}] = true
		}
	}
	report := h.loadOf(h.cfg.LogDirs.DescribeOnly(func(p kafka.TopicPartition) bool { return q.All || wanted[p] }))
	return c.documentResponse(report, nil)
}

// loadOf builds the report for the given log directories and their replicas. A future replica is omitted, because it is not assigned yet.
func (h *Handlers) loadOf(dirs []logdirs.DirectoryState) load.Report {
	report := load.Report{Broker: h.cfg.Self, Latency: h.produceLatency.Read(h.steady.Ms(h.cfg.Clock.Now()))}
	topics := positions[kafka.TopicID]{}
	for dir, d := range dirs {
		if d.UsableBytes > 0 { // Otherwise the disk could not be measured or accepts nothing.
			d.UsableBytes = min(d.UsableBytes+d.ReclaimableBytes, d.TotalBytes)
		}
		report.Dirs = append(report.Dirs, load.Dir{
			Path: d.Path, ID: d.ID, TotalBytes: d.TotalBytes, UsableBytes: d.UsableBytes, Offline: d.Err != nil, Cordoned: d.Cordoned,
		})
		for _, state := range slices.DeleteFunc(d.Replicas, func(r logdirs.ReplicaState) bool { return r.Future || r.SizeUnknown }) {
			id, r, ok := h.cfg.Replicas.Load(state.Partition, state.SizeBytes)
			if !ok {
				continue
			}
			t := topics.entry(&report.Topics, id, load.Topic{ID: id})
			r.Dir = dir
			t.Replicas = append(t.Replicas, r)
		}
	}
	return report
}
