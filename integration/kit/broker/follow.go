package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/owntag"
)

// fetchVersion is the Fetch version that a 4.x broker uses for the metadata log.
const fetchVersion = 17

// maxBytes is the maximum fetch size that a broker requests (KafkaRaftClient.MAX_FETCH_SIZE_BYTES).
const maxBytes = 8 << 20

// follow fetches the metadata log as an observer (see KafkaRaftClient). It skips snapshots instead of downloading them, because the download would
// only measure the network.
func (b *Broker) follow(ctx context.Context) {
	l := &link{b: b}
	defer l.close()
	// leaderEpoch is the latest leader epoch that the broker knows. epoch is the epoch of its last record.
	leaderEpoch, epoch := b.cfg.From.Epoch, b.cfg.From.Epoch
	for ctx.Err() == nil {
		if b.skipping.Load() {
			select {
			case at := <-b.resume:
				b.offset.Store(at.Offset)
				b.skipping.Store(false)
				leaderEpoch, epoch = max(leaderEpoch, at.Epoch), at.Epoch
			case <-ctx.Done():
			}
		}
		resp := kmsg.NewPtrFetchResponse()
		if !l.call(ctx, b.fetch(leaderEpoch, epoch), resp) {
			b.active.Store(-1)
			continue
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			b.recordError("fetch", resp.ErrorCode)
			l.next(ctx)
			continue
		}
		p := &resp.Topics[0].Partitions[0]
		if p.ErrorCode == 0 {
			l.backoff = 0
			b.active.Store(int32(l.at))
		} else {
			b.active.Store(-1)
		}
		if p.CurrentLeader.LeaderEpoch > leaderEpoch {
			leaderEpoch = p.CurrentLeader.LeaderEpoch
		}
		switch {
		case p.ErrorCode == kerr.FencedLeaderEpoch.Code && l.at == int(p.CurrentLeader.LeaderID)-1:
			// The next fetch uses the leader epoch from this response.
		case p.ErrorCode != 0:
			b.recordError("fetch", p.ErrorCode)
			// A controller that has just started may report the leader of an older epoch.
			current := p.CurrentLeader.LeaderEpoch == leaderEpoch
			if leader := int(p.CurrentLeader.LeaderID) - 1; current && leader >= 0 && leader < len(b.cfg.Controllers) && leader != l.at {
				l.switchTo(leader)
				continue
			}
			l.next(ctx)
		case p.SnapshotID.Epoch >= 0:
			b.offset.Store(p.SnapshotID.EndOffset)
			epoch = p.SnapshotID.Epoch
		case p.DivergingEpoch.Epoch >= 0:
			b.offset.Store(p.DivergingEpoch.EndOffset)
			epoch = p.DivergingEpoch.Epoch
		default:
			epoch = b.advance(p.RecordBatches, epoch)
		}
	}
}

// advance moves the fetch offset past all complete batches and returns the epoch of the last one.
func (b *Broker) advance(batches []byte, epoch int32) int32 {
	for v, err := range batch.All(batches) {
		if err != nil {
			break // partial batch at the end of the response
		}
		b.offset.Store(int64(v.EndOffset()))
		epoch = int32(v.Epoch())
	}
	return epoch
}

func (b *Broker) fetch(leaderEpoch, epoch int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ClusterID = fetchVersion, &b.cfg.ClusterID
	req.ReplicaState.ID, req.ReplicaState.Epoch = b.cfg.ID, -1
	req.MaxWaitMillis, req.MaxBytes, req.SessionEpoch = int32(fetchWait.Milliseconds()), maxBytes, -1
	if b.cfg.Kvorum {
		req.UnknownTags.Set(owntag.RegularFetch, []byte{kafka.FetchApplied})
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.CurrentLeaderEpoch, part.FetchOffset, part.LastFetchedEpoch = leaderEpoch, b.offset.Load(), epoch
	part.ReplicaDirectoryID = b.directory
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = kafka.MetadataTopic, kafka.MetadataTopicID
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	return req
}
