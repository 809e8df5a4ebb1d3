package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// MetadataLogQuery is the document of a ReadMetadataLog request, which a broker forwards to the active controller. It represents one Fetch or
// FetchSnapshot request, because the Kafka protocol cannot forward those APIs. The response's Data is the encoded response to that request.
type MetadataLogQuery struct {
	// LeaderEpoch is the latest epoch of the active controller that the client knows.
	LeaderEpoch kafka.LeaderEpoch `json:"leader_epoch"`
	// Offset and Epoch are the end of what the client has already read, or the snapshot ID.
	Offset kafka.Offset      `json:"offset"`
	Epoch  kafka.LeaderEpoch `json:"epoch"`
	// Snapshot requests the bytes of a snapshot, starting at Position, instead of records.
	Snapshot bool  `json:"snapshot,omitempty"`
	Position int64 `json:"position,omitempty"`
}

// metadataLogBytes is the number of bytes that one query requests. A controller may return fewer.
const metadataLogBytes = 4 << 20

// The versions in which the Data of a ReadMetadataLog response is encoded. Both ends assume them, so they must not change.
const (
	metadataFetchVersion    = 17
	metadataSnapshotVersion = 1
)

// Request returns the Fetch or FetchSnapshot request that q represents. It has no replica ID, so that the controller does not track the client as an
// observer.
func (q MetadataLogQuery) Request() kmsg.Request {
	if q.Snapshot {
		part := kmsg.NewFetchSnapshotRequestTopicPartition()
		part.CurrentLeaderEpoch, part.Position = int32(q.LeaderEpoch), q.Position
		part.SnapshotID.EndOffset, part.SnapshotID.Epoch = int64(q.Offset), int32(q.Epoch)
		req := kmsg.NewPtrFetchSnapshotRequest()
		req.Version, req.ReplicaID, req.MaxBytes = metadataSnapshotVersion, -1, metadataLogBytes
		req.Topics = []kmsg.FetchSnapshotRequestTopic{{Topic: kafka.MetadataTopic, Partitions: []kmsg.FetchSnapshotRequestTopicPartition{part}}}
		return req
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.CurrentLeaderEpoch, part.FetchOffset, part.LastFetchedEpoch = int32(q.LeaderEpoch), int64(q.Offset), int32(q.Epoch)
	part.LogStartOffset, part.PartitionMaxBytes = -1, metadataLogBytes
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = metadataFetchVersion, -1, -1, -1
	req.MaxWaitMillis, req.MaxBytes, req.SessionEpoch = 0, metadataLogBytes, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: kafka.MetadataTopic, TopicID: kafka.MetadataTopicID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	return req
}
