package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/peerlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// A broker that cannot reach any controller fetches metadata from other brokers. Occasionally the peer is faulty. It may be an Apache Kafka leader
// that returns uncommitted records, a broker with a bad disk, a broker of another cluster at a reused address, or a broker whose log diverged after a
// quorum recovery.

// peerMetadata fetches the metadata log from another broker, starting at the end of the local copy.
func (b *Broker) peerMetadata() {
	peer := b.w.Brokers[b.w.Rand.IntN(len(b.w.Brokers))]
	if peer == b {
		return
	}
	call, end, instance := b.metadataWait.Begin(b.w.Now), b.metadataEnd(), b.Starts
	b.w.Net.Send(b.Node(), peer.Node(), func() {
		resp := b.w.peerResponse(peer, end)
		b.w.Net.Send(peer.Node(), b.Node(), func() {
			if b.Starts != instance || !b.metadataWait.Done(call) {
				return
			}
			if data, _ := peerlog.Accept(resp, end); len(data) > 0 {
				b.w.Event("metadata from a peer")
				b.takeMetadata(data, false)
			}
		})
	})
}

// peerResponse returns the response of a broker, or of a faulty peer in its place, to a broker whose log ends at end.
func (w *World) peerResponse(peer *Broker, end kafka.EpochOffset) *kmsg.FetchResponse {
	req := kmsg.NewPtrFetchRequest()
	id := clusterID
	req.Version, req.ClusterID, req.MaxBytes = 17, &id, 1<<20
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.LastFetchedEpoch = int64(end.Offset), int32(end.Epoch)
	topic := kmsg.NewFetchRequestTopic()
	topic.TopicID, topic.Partitions = kafka.MetadataTopicID, append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)

	copied := metadataCopy{peer}
	switch w.peerRand.IntN(12) {
	case 0:
		w.Event("peer of another cluster")
		return serveFetch(foreignCopy{copied, end, end.Epoch, end.Offset + 1}, "another cluster", req)
	case 1:
		// The peer's epochs diverge from the requester's one record before the requester's log end.
		w.Event("peer with a diverged log")
		return serveFetch(foreignCopy{copied, end, end.Epoch + 1, end.Offset - 1}, clusterID, req)
	case 2:
		w.Event("peer with uncommitted metadata")
		return withTail(serveFetch(copied, clusterID, req), copied)
	case 3:
		return w.flipBit(serveFetch(copied, clusterID, req))
	default:
		return serveFetch(copied, clusterID, req)
	}
}

func serveFetch(log peerlog.Log, cluster string, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	resp, err := peerlog.Serve(log, cluster, req)
	if err != nil {
		panic(err) // simulated logs are always readable
	}
	return resp
}

// withTail adds an uncommitted record after the end of the log to a response.
func withTail(resp *kmsg.FetchResponse, log metadataCopy) *kmsg.FetchResponse {
	if len(resp.Topics) == 1 {
		part, end := &resp.Topics[0].Partitions[0], log.b.metadataEnd()
		part.RecordBatches = append(part.RecordBatches, log.record(end.Offset, end.Epoch)...)
	}
	return resp
}

// flipBit corrupts the last record of a non-empty response.
func (w *World) flipBit(resp *kmsg.FetchResponse) *kmsg.FetchResponse {
	if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions[0].RecordBatches) > 0 {
		w.Event("corrupt peer response")
		data := resp.Topics[0].Partitions[0].RecordBatches
		data[len(data)-2] ^= 1
	}
	return resp
}

// metadataCopy is a broker's copy of the metadata log. Brokers store only committed records.
type metadataCopy struct{ b *Broker }

func (c metadataCopy) LogStart() kafka.Offset { return c.b.begins().Offset }

func (c metadataCopy) EndOffset() kafka.Offset { return c.b.metadataEnd().Offset }

func (c metadataCopy) EpochEnd(e kafka.LeaderEpoch) (end kafka.EpochOffset) {
	if begins := c.b.begins(); begins.Epoch != kafka.NoEpoch && e >= begins.Epoch {
		end = begins
	}
	for v := range c.all() {
		if v.Epoch() > e {
			break
		}
		end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
	}
	return end
}

// Read ignores the size limit, because simulated logs are small.
func (c metadataCopy) Read(from kafka.Offset, _ int) ([]byte, error) {
	var out []byte
	for v := range c.all() {
		if v.BaseOffset() >= from {
			out = append(out, v...)
		}
	}
	return out, nil
}

func (c metadataCopy) all() func(yield func(batch.View) bool) {
	return func(yield func(batch.View) bool) {
		for _, data := range c.b.metadata {
			for v := range batch.All(data) {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// record returns a batch that was never committed at the given offset. It is an earlier batch with a new offset and epoch, which the checksum does
// not cover.
func (c metadataCopy) record(at kafka.Offset, epoch kafka.LeaderEpoch) []byte {
	var some batch.View
	for v := range c.all() {
		if !v.Control() {
			some = v
		}
	}
	if some == nil {
		return nil
	}
	some = append(batch.View(nil), some...)
	batch.Restamp(some, at, epoch)
	return some
}

// foreignCopy is a log that differs from the requester's and is much longer. It returns one record with its own epoch, and reports that the
// requester's last epoch ends at offset ends.
type foreignCopy struct {
	metadataCopy
	requester kafka.EpochOffset
	epoch     kafka.LeaderEpoch
	ends      kafka.Offset
}

func (c foreignCopy) EndOffset() kafka.Offset { return c.requester.Offset + 1<<20 }

func (c foreignCopy) EpochEnd(kafka.LeaderEpoch) kafka.EpochOffset {
	return kafka.EpochOffset{Offset: c.ends, Epoch: c.requester.Epoch}
}

func (c foreignCopy) Read(from kafka.Offset, _ int) ([]byte, error) {
	return c.record(from, c.epoch), nil
}
