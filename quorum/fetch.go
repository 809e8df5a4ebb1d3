package quorum

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
	"kvorum/quorum/core"
)

const (
	// maxFetchBytes limits the size of one Fetch response (KafkaRaftClient.MAX_FETCH_SIZE_BYTES).
	maxFetchBytes = 8 << 20
	// maxFetchWait limits a long poll regardless of the requested wait. Brokers request 500 ms.
	maxFetchWait = 5 * time.Second
)

// fetch serves the committed metadata log to brokers, controllers and tools (KafkaRaftClient.handleFetchRequest). Only committed records are served,
// so the high watermark always equals the log end offset.
func (c *Controller) fetch(ctx context.Context, listener string, req *kmsg.FetchRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	part, code := c.fetchPartition(req)
	if code != errcode.None {
		resp.ErrorCode = int16(code)
		return resp
	}
	replica := kafka.NodeID(req.ReplicaID)
	if req.Version >= 15 {
		replica = kafka.NodeID(req.ReplicaState.ID)
	}
	if replica >= 0 && replica != c.cfg.Core.Self {
		c.clocks.record(replica, req, time.Now())
	}
	deadline := time.Now().Add(min(maxFetchWait, time.Duration(req.MaxWaitMillis)*time.Millisecond))
	result := kmsg.NewFetchResponseTopicPartition()
	for noted := false; ; {
		changed := c.log.Store().WaitChanged()
		result = c.readLog(req, part)
		wait := time.Until(deadline)
		if !noted && result.ErrorCode == 0 && result.DivergingEpoch.Epoch < 0 && result.SnapshotID.Epoch < 0 {
			noted = true
			if arriving := c.noteFetched(replica, part, req); arriving {
				break
			}
		}
		if result.ErrorCode != 0 || len(result.RecordBatches) > 0 || result.DivergingEpoch.Epoch >= 0 || result.SnapshotID.Epoch >= 0 ||
			wait <= 0 {
			break
		}
		if behind := req.Version >= 18 && part.HighWatermark < result.HighWatermark; behind {
			break // KIP-1166: the replica has the records but not the high watermark
		}
		if !sleep(ctx, changed, wait) {
			break
		}
	}
	topic := kmsg.NewFetchResponseTopic()
	topic.Topic, topic.TopicID = kafka.MetadataTopic, kafka.MetadataTopicID
	topic.Partitions = append(topic.Partitions, result)
	resp.Topics = append(resp.Topics, topic)
	historyid.Announce(resp, c.State().Image)
	if e, ok := c.endpointOf(kafka.NodeID(result.CurrentLeader.LeaderID), listener); ok {
		broker := kmsg.NewFetchResponseBroker()
		broker.NodeID, broker.Host, broker.Port = result.CurrentLeader.LeaderID, e.Host, int32(e.Port)
		resp.Brokers = append(resp.Brokers, broker)
	}
	return resp
}

// isSteady reports whether req comes from a kvorum node that fetches the log continuously, and whether that node's broker has applied everything it
// has fetched.
func isSteady(req *kmsg.FetchRequest) (steady, applied bool) {
	req.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == owntag.RegularFetch {
			steady, applied = true, len(value) == 1 && value[0] == kafka.FetchApplied
		}
	})
	return steady, applied
}

// sleep waits until the log changes, the wait elapses, or the connection closes. It returns false if the connection closed.
func sleep(ctx context.Context, changed <-chan struct{}, wait time.Duration) bool {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	return true
}

// fetchPartition returns the single partition that a metadata log Fetch may request, or a top-level error code.
func (c *Controller) fetchPartition(req *kmsg.FetchRequest) (*kmsg.FetchRequestTopicPartition, errcode.Code) {
	if req.ClusterID != nil && *req.ClusterID != c.cfg.ClusterID {
		return nil, errcode.InconsistentClusterID
	}
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].Partition != 0 {
		return nil, errcode.InvalidRequest
	}
	t := &req.Topics[0]
	if req.Version >= 13 && kafka.TopicID(t.TopicID) != kafka.MetadataTopicID || req.Version < 13 && t.Topic != kafka.MetadataTopic {
		return nil, errcode.InvalidRequest
	}
	return &t.Partitions[0], errcode.None
}

// readLog builds the Fetch response for the partition from the current state, without waiting.
func (c *Controller) readLog(req *kmsg.FetchRequest, part *kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
	result := kmsg.NewFetchResponseTopicPartition()
	result.RecordBatches = []byte{}
	result.HighWatermark = -1
	state := c.state.Load()
	result.CurrentLeader.LeaderID, result.CurrentLeader.LeaderEpoch = int32(state.Leader), int32(state.Epoch)
	reject := func(code errcode.Code) kmsg.FetchResponseTopicPartition {
		result.ErrorCode = int16(code)
		return result
	}
	if req.MaxWaitMillis < 0 || part.FetchOffset < 0 || part.LastFetchedEpoch < 0 ||
		part.CurrentLeaderEpoch < 0 || part.LastFetchedEpoch > part.CurrentLeaderEpoch {
		return reject(errcode.InvalidRequest)
	}
	if code := checkEpoch(state, kafka.LeaderEpoch(part.CurrentLeaderEpoch)); code != errcode.None {
		return reject(code)
	}
	store := c.log.Store()
	result.LogStartOffset = int64(store.LogStart())
	result.HighWatermark = int64(store.EndOffset())
	from, epoch := kafka.Offset(part.FetchOffset), kafka.LeaderEpoch(part.LastFetchedEpoch)
	if id, ok := c.snapshotFor(from, epoch); ok {
		result.SnapshotID.EndOffset, result.SnapshotID.Epoch = int64(id.Offset), int32(id.Epoch)
		return result
	}
	if from != 0 || store.LogStart() != 0 {
		if end := store.EpochEnd(epoch); end.Epoch != epoch || end.Offset < from {
			result.DivergingEpoch.Epoch, result.DivergingEpoch.EndOffset = int32(end.Epoch), int64(end.Offset)
			return result
		}
	}
	data, err := store.Read(from, int(min(max(req.MaxBytes, 1), maxFetchBytes)))
	if err != nil {
		c.logger.Error("failed to read the metadata log for a fetch", "offset", from, "error", err)
		return reject(errcode.UnknownServerError)
	}
	if store.LastEpoch() > state.Epoch {
		// The log contains another controller's claim, so the records just read may belong to the new epoch. If a broker received them from the leader of
		// an older epoch, its next Fetch would be invalid for every controller.
		result.HighWatermark, result.LogStartOffset = -1, -1
		return reject(errcode.NotLeaderOrFollower)
	}
	result.RecordBatches = data
	// Read the high watermark after the records so that no record is above it. A replica must never receive a record that it is not allowed to apply.
	result.HighWatermark = int64(store.EndOffset())
	return result
}

// snapshotFor returns the snapshot that a replica at (from, epoch) must load first, if any. A snapshot is required if the replica is new and a
// snapshot exists, or if the log does not go back far enough (KafkaMetadataLog.validateOffsetAndEpoch).
func (c *Controller) snapshotFor(from kafka.Offset, epoch kafka.LeaderEpoch) (kafka.EpochOffset, bool) {
	latest, earliest, ok := c.snapshots.Range()
	if !ok {
		return kafka.EpochOffset{}, false
	}
	start := c.log.Store().LogStart()
	if from == 0 || from < start || from == start && epoch != earliest.Epoch && start > 0 || epoch < earliest.Epoch {
		return latest, true
	}
	return kafka.EpochOffset{}, false
}

// checkEpoch validates a replica's leader epoch against this controller's (KafkaRaftClient.validateLeaderOnlyRequest).
func checkEpoch(state *core.State, epoch kafka.LeaderEpoch) errcode.Code {
	switch {
	case epoch < state.Epoch:
		return errcode.FencedLeaderEpoch
	case epoch > state.Epoch:
		return errcode.UnknownLeaderEpoch
	case !state.Active:
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}
