package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// stepFetched handles a Fetch response (KafkaRaftClient.handleFetchResponse in Apache Kafka).
func (c *Observer) stepFetched(nowMs int64, ev Fetched, out *Effects) {
	if ev.Err != nil {
		c.retryNoResponse(nowMs, out, "fetch the metadata log: %v", ev.Err)
		return
	}
	switch code := errcode.Code(ev.Resp.ErrorCode); code {
	case errcode.None:
	case errcode.InconsistentClusterID:
		c.retry(nowMs, out, "fetch the metadata log from %s: the controller belongs to a different cluster than this broker's directories, which were formatted "+
			"for %s; correct the controller addresses, or use empty directories", ev.Address, c.cfg.ClusterID)
		return
	default:
		c.retry(nowMs, out, "fetch the metadata log from %s: %v", ev.Address, code.Err())
		return
	}
	if len(ev.Resp.Topics) != 1 || len(ev.Resp.Topics[0].Partitions) != 1 {
		c.retry(nowMs, out, "fetch the metadata log from %s: response does not contain exactly one partition", ev.Address)
		return
	}
	if err := c.checkHistory(ev.Resp); err != nil {
		c.retryForeign(nowMs, ev.Address, err, out)
		return
	}
	part := &ev.Resp.Topics[0].Partitions[0]
	code := errcode.Code(part.ErrorCode)
	if !c.follow(nowMs, ev.Address, c.cfg.Quorum.LeaderOf(ev.Address, ev.Resp, part), code, out) {
		return
	}
	c.history.foreign, c.history.foreignSinceMs = "", nil
	switch {
	case part.SnapshotID.Epoch >= 0 && part.SnapshotID.EndOffset >= 0:
		c.begin(nowMs, kafka.EpochOffset{Offset: kafka.Offset(part.SnapshotID.EndOffset), Epoch: kafka.LeaderEpoch(part.SnapshotID.Epoch)}, out)
	case part.DivergingEpoch.Epoch >= 0:
		c.diverge(nowMs, kafka.Offset(part.DivergingEpoch.EndOffset), out)
	case c.history.anchor != nil:
		c.compareAnchor(nowMs, ev.Address, part, out)
	default:
		c.history.forked = ""
		c.appendFetched(nowMs, ev.Address, part, out)
	}
}

// follow processes the leader information in a response. It reports whether the rest of the response should be processed, which is the case only if
// the leader itself responded, without an error and at the Observer's epoch.
func (c *Observer) follow(nowMs int64, address kafka.Endpoint, reported Leader, code errcode.Code, out *Effects) bool {
	if c.promise.Rejects(reported.Epoch) {
		c.retry(nowMs, out, "ignoring controller %s: its epoch %d belongs to a quorum that was abandoned in a quorum recovery", address, reported.Epoch)
		return false
	}
	c.noteLeaderEpoch(nowMs, reported)
	if reported.Epoch < c.epoch {
		c.retry(nowMs, out, "controller %s is behind: it is at epoch %d, but the latest known epoch is %d", address, reported.Epoch, c.epoch)
		return false
	}
	if code == errcode.None && reported.Epoch == c.epoch && reported.ID >= 0 {
		reported.Address = address
	}
	changed := reported.ID >= 0 && reported.Address.Known() && reported != c.leader
	later := reported.Epoch > c.epoch
	c.epoch = reported.Epoch
	if changed {
		c.leader = reported
		out.Learned = &reported
	}
	switch {
	case code == errcode.None && later:
		c.dueMs = nowMs // the response is for a later epoch than the request, so fetch again
	case code == errcode.None:
		return reported.ID >= 0
	case changed && reported.Address != address:
		c.dueMs, c.failing = nowMs, 0
	case changed && code == errcode.FencedLeaderEpoch:
		c.dueMs, c.failing = nowMs, 0 // this controller is the leader, and its epoch is now known
	default:
		c.retry(nowMs, out, "controller %s cannot serve the metadata log: %v", address, code.Err())
	}
	return false
}

// appendFetched appends the batches of a response to the in-memory tail and requests that the committed ones be stored.
func (c *Observer) appendFetched(nowMs int64, address kafka.Endpoint, part *kmsg.FetchResponseTopicPartition, out *Effects) {
	for rest := part.RecordBatches; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		if err != nil {
			break // a truncated or invalid batch at the end of the response is fetched again
		}
		if v.BaseOffset() != c.tailEnd || v.Epoch() < c.tailEpoch || v.CheckCRC() != nil {
			c.retry(nowMs, out, "controller %s sent a batch at offset %d, epoch %d that is corrupt or does not follow offset %d, epoch %d",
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
	c.high = max(c.high, kafka.Offset(part.HighWatermark))
	c.failing, c.dueMs = 0, nowMs
	out.Store = c.committed()
	if out.Store == nil && len(c.tail) >= maxTail {
		c.dueMs = nowMs + c.cfg.BackoffMs // the tail is full until the high watermark advances
	}
}

// committed returns the part of the tail that is below the high watermark.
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

// stepStored updates the state after the shell has stored batches or a snapshot chunk.
func (c *Observer) stepStored(ev Stored) {
	if c.download != nil {
		if ev.End == c.download.id.Offset && ev.End > c.end {
			// The leader's high watermark is no longer known. The log counts as caught up only when a Fetch after the snapshot shows that it is.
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

// diverge handles a diverging epoch by dropping the in-memory tail, which differs from the leader's log. Everything in the stored log was committed.
// A quorum whose log diverges within it is either not this broker's quorum or has lost committed records.
func (c *Observer) diverge(nowMs int64, end kafka.Offset, out *Effects) {
	if end < c.end || c.history.anchor != nil {
		c.retryForked(nowMs, out, fmt.Sprintf("the controllers' metadata log diverges at offset %d, below the committed offset %d", min(end, c.end-1), c.end))
		return
	}
	c.stored(c.end, c.lastEpoch)
	c.failing, c.dueMs = 0, nowMs
}
