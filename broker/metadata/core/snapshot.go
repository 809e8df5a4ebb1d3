package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// download is the state of a snapshot download.
type download struct {
	id       kafka.EpochOffset
	position int64
}

func (c *Observer) snapshotRequest() *kmsg.FetchSnapshotRequest {
	req := kmsg.NewPtrFetchSnapshotRequest()
	req.ClusterID, req.ReplicaID, req.MaxBytes = &c.cfg.ClusterID, int32(c.cfg.Self), c.cfg.SnapshotBytes
	part := kmsg.NewFetchSnapshotRequestTopicPartition()
	part.CurrentLeaderEpoch = int32(c.epoch)
	part.SnapshotID.EndOffset, part.SnapshotID.Epoch = int64(c.download.id.Offset), int32(c.download.id.Epoch)
	part.Position, part.ReplicaDirectoryID = c.download.position, c.cfg.Directory
	topic := kmsg.NewFetchSnapshotRequestTopic()
	topic.Topic = kafka.MetadataTopic
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	return req
}

// begin starts downloading a snapshot.
func (c *Observer) begin(nowMs int64, id kafka.EpochOffset, out *Effects) {
	if !c.admitSnapshot(nowMs, id, out) {
		return
	}
	if id.Offset <= c.end {
		c.retry(nowMs, out, "the controllers offered a snapshot that ends at offset %d, which is not beyond the log end offset %d", id.Offset, c.end)
		return
	}
	c.stored(c.end, c.lastEpoch)
	c.download = &download{id: id}
	c.failing, c.dueMs = 0, nowMs
}

// stepSnapshot handles a FetchSnapshot response.
func (c *Observer) stepSnapshot(nowMs int64, ev SnapshotFetched, out *Effects) {
	abandon := func(format string, args ...any) {
		c.download = nil
		c.retry(nowMs, out, format, args...)
	}
	if ev.Err != nil {
		c.retryNoResponse(nowMs, out, "fetch metadata snapshot: %v", ev.Err) // the download resumes at its current position
		return
	}
	if code := errcode.Code(ev.Resp.ErrorCode); code != errcode.None {
		abandon("fetch metadata snapshot from %s: %v", ev.Address, code.Err())
		return
	}
	if len(ev.Resp.Topics) != 1 || len(ev.Resp.Topics[0].Partitions) != 1 {
		abandon("fetch metadata snapshot from %s: response does not contain exactly one partition", ev.Address)
		return
	}
	part := &ev.Resp.Topics[0].Partitions[0]
	if code := errcode.Code(part.ErrorCode); code != errcode.None {
		abandon("fetch metadata snapshot from %s: %v", ev.Address, code.Err())
		return
	}
	d := c.download
	id := kafka.EpochOffset{Offset: kafka.Offset(part.SnapshotID.EndOffset), Epoch: kafka.LeaderEpoch(part.SnapshotID.Epoch)}
	n := int64(len(part.Bytes))
	if id != d.id || part.Position != d.position || n == 0 || d.position+n > part.Size {
		abandon("controller %s sent bytes %d+%d of a %d-byte snapshot that ends at offset %d, but the request was for byte %d of the snapshot that ends at offset %d",
			ev.Address, part.Position, n, part.Size, id.Offset, d.position, d.id.Offset)
		return
	}
	out.Chunk = &Chunk{ID: id, Position: d.position, Bytes: part.Bytes, Last: d.position+n == part.Size}
	d.position += n
	c.failing, c.dueMs = 0, nowMs
}
