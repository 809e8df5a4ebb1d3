package handler

import (
	"context"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	replicacore "kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// groupCoordinatorClientID matches the client ID with which a group coordinator requests the high watermarks for offset commits. It sends a consumer's
// request, because a replica would get the log end offset.
var groupCoordinatorClientID = regexp.MustCompile(`^broker-\d+-groups$`)

// listOffsets handles ListOffsets (key 2, versions 1 to 11; KafkaApis.handleListOffsetRequest).
//
// v2 adds the isolation level, v4 leader epochs, v7 the max timestamp query, and v8 the earliest local offset. v9 and v11 add queries for remote
// storage, and v10 a timeout for it. An offset that is uncertain after a leader election gets OFFSET_NOT_AVAILABLE from v5, and
// LEADER_NOT_AVAILABLE in earlier versions. A partition that is listed more than once gets a single INVALID_REQUEST.
//
// A follower also sends this request, to find the leader's log start offset when its own log ends before it. Apache Kafka requires DESCRIBE on the
// topic for that, but kvorum also accepts the permission to replicate. So it does for a leader that compares the replicas before it deletes records.
// That leader also receives the replica's deletion note, which has the broker's retention defaults.
func (h *Handlers) listOffsets(ctx context.Context, c *call, req *kmsg.ListOffsetsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	res.Topics = make([]kmsg.ListOffsetsResponseTopic, 0, len(req.Topics))
	var remote []replica.OffsetLookup
	fromCoordinator := groupCoordinatorClientID.MatchString(c.clientID()) && c.mayReplicate()
	times, reported := timesListed(req), map[kafka.TopicPartition]bool{}
	for i := range req.Topics {
		requested := &req.Topics[i]
		out := kmsg.ListOffsetsResponseTopic{Topic: requested.Topic}
		out.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(requested.Partitions))
		allowed := fromCoordinator || c.mayTopic(kmsg.ACLOperationDescribe, requested.Topic) ||
			(req.ReplicaID >= 0 || req.ReplicaID == replica.DebuggingReplicaID) && c.mayReplicate()
		for _, p := range requested.Partitions {
			if reported[partitionOf(requested.Topic, p.Partition)] {
				continue
			}
			tp := kafka.TopicPartition{Topic: requested.Topic, Partition: kafka.PartitionID(p.Partition)}
			var result replica.OffsetResult
			var local *replica.Partition
			var err error
			switch {
			case !allowed:
				err = errcode.TopicAuthorizationFailed.Err()
			case times[tp] > 1:
				reported[tp], err = true, errcode.InvalidRequest.Err()
			case !timestampServed(req.Version, p.Timestamp):
				err = errcode.UnsupportedVersion.Err()
			case c.isRedirected(tp.Topic, tp.Partition):
				err = errcode.NotLeaderOrFollower.Err()
			default:
				if local, err = h.cfg.Replicas.Lookup(tp); err != nil {
					break
				}
				q := offsetQuery(req, p)
				if !local.NeedsRemote(q) {
					result, err = local.ListOffset(ctx, q)
					break
				}
				topic, at, id := i, len(out.Partitions), p.Partition
				remote = append(remote, replica.OffsetLookup{Partition: local, Query: q, Done: func(r replica.OffsetResult, err error) {
					res.Topics[topic].Partitions[at] = listedOffset(req.Version, id, r, err)
				}})
			}
			listed := listedOffset(req.Version, p.Partition, result, err)
			if err == nil && req.ReplicaID == replica.DebuggingReplicaID && p.Timestamp == replica.EarliestLocal && c.mayReplicate() {
				if l := local.Log(); l != nil {
					replicacore.SetNote(&listed.UnknownTags, l.Deletions().Note())
				}
			}
			out.Partitions = append(out.Partitions, listed)
		}
		res.Topics = append(res.Topics, out)
	}
	if len(remote) > 0 {
		var timeout time.Duration
		if req.Version >= 10 {
			timeout = time.Duration(req.TimeoutMillis) * time.Millisecond
		}
		defer c.beginWait()()
		h.cfg.Replicas.ListRemoteOffsets(ctx, timeout, remote)
	}
	return res
}

func partitionOf(topic string, partition int32) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(partition)}
}

// timesListed returns how often a request lists each partition.
func timesListed(req *kmsg.ListOffsetsRequest) map[kafka.TopicPartition]int {
	times := make(map[kafka.TopicPartition]int, len(req.Topics))
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			times[partitionOf(t.Topic, p.Partition)]++
		}
	}
	return times
}

// firstVersion holds the request version that added each special query, which is a negative timestamp. Every version has Latest and Earliest.
var firstVersion = map[int64]int16{replica.MaxTimestamp: 7, replica.EarliestLocal: 8, replica.LatestTiered: 9, replica.EarliestPendingUpload: 11}

// timestampServed reports whether a request version supports timestamp.
func timestampServed(version int16, timestamp int64) bool {
	return timestamp >= replica.Earliest || firstVersion[timestamp] != 0 && version >= firstVersion[timestamp]
}

func offsetQuery(req *kmsg.ListOffsetsRequest, p kmsg.ListOffsetsRequestTopicPartition) replica.OffsetQuery {
	q := replica.OffsetQuery{
		TimestampMs: p.Timestamp, Consumer: req.ReplicaID == int32(replica.Consumer),
		Isolation: replica.Isolation(req.IsolationLevel), LeaderEpoch: kafka.NoEpoch, AllowFollower: req.ReplicaID == replica.DebuggingReplicaID,
	}
	if req.Version >= 4 {
		q.LeaderEpoch = kafka.LeaderEpoch(p.CurrentLeaderEpoch)
	}
	return q
}

func listedOffset(version int16, partition int32, a replica.OffsetResult, err error) kmsg.ListOffsetsResponseTopicPartition {
	out := kmsg.NewListOffsetsResponseTopicPartition()
	out.Partition, out.Timestamp, out.Offset, out.LeaderEpoch = partition, -1, -1, -1
	if err == nil {
		out.Timestamp, out.Offset, out.LeaderEpoch = a.TimestampMs, int64(a.Offset), int32(a.Epoch)
		return out
	}
	code := errcode.CodeOf(err)
	if code == errcode.OffsetNotAvailable && version < 5 {
		code = errcode.LeaderNotAvailable
	}
	out.ErrorCode = int16(code)
	return out
}
