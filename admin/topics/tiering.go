package topics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/remotestatus"
)

// The ListOffsets timestamps for the first local offset (KIP-405) and the last remote offset (KIP-1005).
const (
	earliestLocalTimestamp = -4
	latestTieredTimestamp  = -5
)

// Tiering describes the two tiers of a partition, as its leader reports them. A nil field is unknown. Apache Kafka reports only the offsets.
type Tiering struct {
	// LocalStart is the first offset on the leader's disk. RemoteEnd is the offset after the last uploaded record, and is nil if there is none.
	LocalStart *int64 `json:"local_start,omitempty"`
	RemoteEnd  *int64 `json:"remote_end,omitempty"`
	// LocalBytes and RemoteBytes are sizes before compression and encryption. The tiers overlap.
	LocalBytes  *int64 `json:"local_bytes,omitempty"`
	RemoteBytes *int64 `json:"remote_bytes,omitempty"`
	// UploadLagBytes is the size of the closed segments that have not been uploaded, and UploadLagMs is the age of the oldest one.
	UploadLagBytes *int64 `json:"upload_lag_bytes,omitempty"`
	UploadLagMs    *int64 `json:"upload_lag_ms,omitempty"`
	// Error is the reason why the latest upload or deletion failed.
	Error string `json:"error,omitempty"`
}

// IsInternal reports whether the brokers own a topic. They do not flag __remote_log_metadata as internal, but a pattern or a declared state that
// deleted it would make all remote segments unreadable.
//
// Unstable: IsInternal is exported only for kvorum's own packages.
func IsInternal(d kadm.TopicDetail) bool { return d.IsInternal || d.Topic == kafka.RemoteMetadataTopic }

// explainProtectedCatalog adds the reason to a rejected deletion of __remote_log_metadata. kafka-go uses a version of DeleteTopics that has no message.
func explainProtectedCatalog(byTopic map[string]error) {
	if errors.Is(byTopic[kafka.RemoteMetadataTopic], kafkago.PolicyViolation) {
		byTopic[kafka.RemoteMetadataTopic] = fmt.Errorf("%w: the remote segments of tiered topics would become unreadable; delete those topics first, "+
			"or set the cluster config kvorum.remote.metadata.accept.incomplete=true", kafkago.PolicyViolation)
	}
}

// Tiered reports whether the topic's Configs enable tiered storage.
func (t *Topic) Tiered() bool { return kafka.EnablesTiering(t.Configs[kafka.TieringConfig]) }

// Tiers sets Tiering for the partitions of the topics whose Configs enable tiered storage, so pass topics from [Describe]. It sends no request if none of
// them is tiered.
func Tiers(ctx context.Context, cl connection.Cluster, topics []Topic) {
	c := conn.Of(cl)
	byLeader := map[int32]leaderPartitions{}
	for i := range topics {
		if !topics[i].Tiered() {
			continue
		}
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			if p.Tiering = new(Tiering); byLeader[p.Leader] == nil {
				byLeader[p.Leader] = leaderPartitions{}
			}
			topicpart.Put(byLeader[p.Leader], topics[i].Name, p.ID, p)
		}
	}
	if len(byLeader) == 0 {
		return
	}
	brokers, _ := cluster.Registered(ctx, c) // The partitions of a broker that is not listed remain unknown.
	conn.EachBroker(brokers, func(_ int, b *cluster.BrokerInfo) {
		if of := byLeader[b.ID]; len(of) > 0 {
			ctx, cancel := context.WithTimeout(ctx, min(conn.ResponseTimeout, c.Access.Timeout))
			defer cancel()
			if serves, _ := c.Access.ServesOwn(ctx, b.Address(), conn.ResponseTimeout, protocol.KeyDescribeRemoteStorage); serves {
				describeRemoteStorage(ctx, c, b.Address(), of)
			}
			listTierOffsets(ctx, c.Client.Broker(int(b.ID)), of)
		}
	})
}

// describeRemoteStorage requests the status of a kvorum leader's partitions. A failure leaves the sizes unknown.
func describeRemoteStorage(ctx context.Context, c *conn.Cluster, address string, of leaderPartitions) {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(of)), remotestatus.MaxTopics) {
		document, _ := json.Marshal(remotestatus.Query{Topics: names}) // A list of strings always encodes.
		resp, err := c.Access.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyDescribeRemoteStorage, "", document))
		var status remotestatus.Response
		if err != nil || jsondoc.Decode(resp.(*protocol.DocumentResponse).Document, &status) != nil {
			return
		}
		for _, s := range status.Partitions {
			p := of[s.Topic][s.Partition]
			if p == nil {
				continue
			}
			*p.Tiering = Tiering{LocalStart: &s.LocalStart, LocalBytes: &s.LocalBytes, Error: s.Error}
			if r := s.Remote; r != nil {
				p.Tiering.RemoteBytes, p.Tiering.UploadLagBytes, p.Tiering.UploadLagMs = &r.Bytes, &r.LagBytes, &r.LagMs
				if r.Segments > 0 {
					p.Tiering.RemoteEnd = &r.End
				}
			}
		}
	}
}

// listTierOffsets uses ListOffsets for the partitions on which the leader has not reported.
func listTierOffsets(ctx context.Context, leader *kgo.Broker, of leaderPartitions) {
	unknown := leaderPartitions{}
	for topic, partitions := range of {
		for id, p := range partitions {
			if p.Tiering.LocalStart == nil {
				topicpart.Put(unknown, topic, id, p)
			}
		}
	}
	if len(unknown) > 0 {
		listOffsets(ctx, leader, unknown, earliestLocalTimestamp, func(p *Partition, offset int64) { p.Tiering.LocalStart = &offset })
		listOffsets(ctx, leader, unknown, latestTieredTimestamp, func(p *Partition, offset int64) { p.Tiering.RemoteEnd = new(offset + 1) })
	}
}
