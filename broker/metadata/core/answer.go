package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// stepFetched takes the answer to a Fetch (KafkaRaftClient.handleFetchResponse).
func (c *Observer) stepFetched(nowMs int64, ev Fetched, out *Effects) {
	if ev.Err != nil {
		c.unanswered(nowMs, out, "fetch the metadata log: %v", ev.Err)
		return
	}
	switch code := errors.Code(ev.Resp.ErrorCode); code {
	case errors.None:
	case errors.InconsistentClusterID:
		c.retry(nowMs, out, "fetch the metadata log from %s: it is of another cluster than this broker's directories, which were formatted for %s; "+
			"correct the addresses, or use empty directories", ev.Address, c.cfg.ClusterID)
		return
	default:
		c.retry(nowMs, out, "fetch the metadata log from %s: %v", ev.Address, code.Err())
		return
	}
	if len(ev.Resp.Topics) != 1 || len(ev.Resp.Topics[0].Partitions) != 1 {
		c.retry(nowMs, out, "fetch the metadata log from %s: the answer has not the one partition that was asked for", ev.Address)
		return
	}
	part := &ev.Resp.Topics[0].Partitions[0]
	code := errors.Code(part.ErrorCode)
	if !c.follow(nowMs, ev.Address, c.cfg.Quorum.LeaderOf(ev.Address, ev.Resp, part), code, out) {
		return
	}
	switch {
	case part.SnapshotID.Epoch >= 0 && part.SnapshotID.EndOffset >= 0:
		c.begin(nowMs, kafka.EpochOffset{Offset: kafka.Offset(part.SnapshotID.EndOffset), Epoch: kafka.LeaderEpoch(part.SnapshotID.Epoch)}, out)
	case part.DivergingEpoch.Epoch >= 0:
		c.diverge(nowMs, kafka.Offset(part.DivergingEpoch.EndOffset), out)
	case c.history.anchor != nil:
		c.compareAnchor(nowMs, ev.Address, part, out)
	default:
		c.history.forked = ""
		c.take(nowMs, ev.Address, part, out)
	}
}

// follow takes what an answer says of the leader; false says that there is nothing
// else to take from it. The leader itself answers without an error and at our
// epoch.
func (c *Observer) follow(nowMs int64, address kafka.Endpoint, told Leader, code errors.Code, out *Effects) bool {
	if c.promise.Refuses(told.Epoch) {
		c.retry(nowMs, out, "controller %s is at epoch %d, of a quorum that was given up for another one: it is not followed", address, told.Epoch)
		return false
	}
	c.noteLeaderEpoch(nowMs, told)
	if told.Epoch < c.epoch {
		c.retry(nowMs, out, "controller %s is at epoch %d, and epoch %d is known: it is behind", address, told.Epoch, c.epoch)
		return false
	}
	if code == errors.None && told.Epoch == c.epoch && told.ID >= 0 {
		told.Address = address
	}
	news := told.ID >= 0 && told.Address.Known() && told != c.leader
	later := told.Epoch > c.epoch
	c.epoch = told.Epoch
	if news {
		c.leader = told
		out.Learned = &told
	}
	switch {
	case code == errors.None && later:
		c.dueMs = nowMs // it answers for an epoch that was not asked for: ask again
	case code == errors.None:
		return told.ID >= 0
	case news && told.Address != address:
		c.dueMs, c.failing = nowMs, 0
	case news && code == errors.FencedLeaderEpoch:
		c.dueMs, c.failing = nowMs, 0 // it leads, by an epoch that we know now
	default:
		c.retry(nowMs, out, "controller %s does not serve the metadata log: %v", address, code.Err())
	}
	return false
}

// take keeps the records of an answer, and stores what is committed of them.
func (c *Observer) take(nowMs int64, address kafka.Endpoint, part *kmsg.FetchResponseTopicPartition, out *Effects) {
	for rest := part.RecordBatches; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		if err != nil {
			break // a batch that is cut off at the end of the answer, or is none: asked for again
		}
		if v.BaseOffset() != c.tailEnd || v.Epoch() < c.tailEpoch || v.CheckCRC() != nil {
			c.retry(nowMs, out, "controller %s sent a batch at offset %d of epoch %d that does not follow offset %d of epoch %d, or is damaged",
				address, v.BaseOffset(), v.Epoch(), c.tailEnd, c.tailEpoch)
			return
		}
		if v.Epoch() > c.epoch || len(c.tail)+v.Size() > maxTail && len(c.tail) > 0 {
			break
		}
		c.tail = append(c.tail, v...)
		c.tailEnd, c.tailEpoch = v.EndOffset(), v.Epoch()
		rest = after
	}
	if high := kafka.Offset(part.HighWatermark); high > c.high {
		c.high = high
	}
	c.failing, c.dueMs = 0, nowMs
	out.Store = c.committed()
	if out.Store == nil && len(c.tail) >= maxTail {
		c.dueMs = nowMs + c.cfg.BackoffMs // nothing more fits until the high watermark moves
	}
}

// committed is the part of the tail that lies below the high watermark.
func (c *Observer) committed() []byte {
	n := 0
	for v, err := range batch.All(c.tail) {
		if err != nil || v.EndOffset() > c.high {
			break
		}
		n += v.Size()
	}
	if n == 0 {
		return nil
	}
	return c.tail[:n:n]
}

// stepStored goes on after what was stored.
func (c *Observer) stepStored(ev Stored) {
	if c.download != nil {
		if ev.End == c.download.id.Offset && ev.End > c.end {
			// How far the leader was is not known any more: the log counts as caught up
			// when a Fetch after the snapshot says so.
			c.download, c.high = nil, kafka.NoOffset
			c.stored(ev.End, ev.LastEpoch)
		}
		return
	}
	var tail []byte
	for v, err := range batch.All(c.tail) {
		if err == nil && v.BaseOffset() >= ev.End {
			tail = append(tail, v...)
		}
	}
	c.end, c.lastEpoch, c.tail = ev.End, ev.LastEpoch, tail
	if len(tail) == 0 {
		c.stored(ev.End, ev.LastEpoch)
	}
}

// diverge drops the tail, which is not what the leader has. Below the end of the
// stored log everything was committed: a quorum that has something else there is
// not the one that this broker belongs to, or has lost what it committed.
func (c *Observer) diverge(nowMs int64, end kafka.Offset, out *Effects) {
	if end < c.end || c.history.anchor != nil {
		c.retryForked(nowMs, out, fmt.Sprintf("the controllers' metadata log diverges at offset %d, below the committed offset %d", min(end, c.end-1), c.end))
		return
	}
	c.stored(c.end, c.lastEpoch)
	c.failing, c.dueMs = 0, nowMs
}
