package tiered

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	remotecore "kvorum/broker/remote/core"
	replica "kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	metaimage "kvorum/metadatalog/image"
	metarecord "kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// This file provides what follower.Source.RemoteStart uses. The leader's log can change between any two requests.

// bootstrap restarts a follower's log after a remote segment.
func (b *broker) bootstrap(t *task, requested replica.FetchRequest, required bool) {
	client := &follower.Client{
		Self: b.id, Peers: leaderLink{b}, Image: func() *metaimage.Image { return endpoints }, BrokerEpoch: func() kafka.BrokerEpoch { return 1 },
		Fetch: follower.FetchConfig{Timeout: time.Hour}, // The timeout is in real time, and leaderLink ignores it.
	}
	client.FromLastTiered.Store(b.w.plan.FromLastTiered)
	leader, err := client.Open(t.ctx, b.image.leader, hostedReplica{b}, requested.LeaderEpoch)
	b.w.must(err)
	defer leader.Close()
	start, _, err := leader.RemoteStart(t.ctx, hostedReplica{b}, requested, b.log)
	if err != nil || start == nil {
		b.copiesAll = !required
		return
	}
	t.pause()
	if !b.follower.MayRestartAt(requested, follower.PositionOf(b.log), start.End) {
		return
	}
	b.w.must(b.log.Tiering().Restart(*start))
	b.w.Tracef("broker %d bootstraps and has %s", b.id, b.describe())
	if required {
		b.w.Event("required bootstrap")
	} else {
		b.w.Event("optional bootstrap")
	}
	b.w.oracle.checkBootstrap(b)
}

func (b hostedReplica) Name() kafka.TopicPartition { return partition }
func (b hostedReplica) TopicID() kafka.TopicID     { return topicID }

// StateAfter implements follower.Tier.
func (b hostedReplica) StateAfter(_ context.Context, record kafka.EpochOffset) (storage.RemoteStart, kafka.LeaderEpoch, error) {
	if b.catalog.loaded {
		for _, s := range b.catalog.StartingPoints(record.Epoch, record.Offset) {
			if stored, ok := b.w.bucket.get(b.w.running, s.ID); ok {
				start := storage.RemoteStart{End: s.Last + 1, LeaderEpochs: slices.Clone(stored.epochs), ProducerSnapshot: slices.Clone(stored.snapshot)}
				return start, s.Epochs[len(s.Epochs)-1].Epoch, nil
			}
		}
	}
	return storage.RemoteStart{}, kafka.NoEpoch, errInjected
}

const listener = "INTERNAL"

// endpoints is a metadata image in which every broker has a listener, which follower.Client looks up before it dials.
var endpoints = func() *metaimage.Image {
	d := metaimage.NewSnapshotDelta()
	for id := range kafka.BrokerID(brokerCount) {
		if err := d.Replay(&metarecord.RegisterBrokerRecord{BrokerID: id, EndPoints: []metarecord.Endpoint{{Name: listener}}}); err != nil {
			panic(err)
		}
	}
	return d.Apply(metaimage.Position{})
}()

// leaderLink implements follower.Peers and follower.Link. It passes a follower's requests to the leader of the follower's epoch.
type leaderLink struct{ *broker }

func (b leaderLink) Dial(context.Context, kafka.Endpoint) (follower.Link, error) { return b, nil }
func (b leaderLink) Endpoint() string                                            { return listener }
func (b leaderLink) Close()                                                      {}

func (b leaderLink) DoInterruptible(ctx, _ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.Do(ctx, req)
}

func (b leaderLink) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	b.w.running.pause()
	leader := b.source()
	if leader == nil {
		return nil, errInjected
	}
	switch req := req.(type) {
	case *kmsg.ListOffsetsRequest:
		found := leader.listOffset(req.Topics[0].Partitions[0].Timestamp)
		p := []kmsg.ListOffsetsResponseTopicPartition{{Offset: int64(found.Offset), LeaderEpoch: int32(found.Epoch)}}
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: req.Topics[0].Topic, Partitions: p}}}, nil
	case *kmsg.OffsetForLeaderEpochRequest:
		end := leader.epochEnd(kafka.LeaderEpoch(req.Topics[0].Partitions[0].LeaderEpoch))
		p := []kmsg.OffsetForLeaderEpochResponseTopicPartition{{Partition: int32(partition.Partition), EndOffset: int64(end.Offset), LeaderEpoch: int32(end.Epoch)}}
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: partition.Topic, Partitions: p}}}, nil
	case *kmsg.FetchRequest:
		p := []kmsg.FetchResponseTopicPartition{leader.checkPosition(b.id, &req.Topics[0].Partitions[0])}
		return &kmsg.FetchResponse{Version: req.MaxVersion(), Topics: []kmsg.FetchResponseTopic{{Partitions: p}}}, nil
	default:
		panic(fmt.Sprintf("a bootstrap has sent %T", req))
	}
}

// checkPosition handles the fetch with which a follower announces its position. The response has no records.
func (b *broker) checkPosition(from kafka.BrokerID, p *kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
	request := replica.FetchRequest{
		Offset: kafka.Offset(p.FetchOffset), LogStart: kafka.Offset(p.LogStartOffset), LastEpoch: kafka.LeaderEpoch(p.LastFetchedEpoch),
	}
	if note := replica.NoteIn(&p.UnknownTags); note != nil {
		request.Note, request.Noted = *note, true
	}
	var response kmsg.FetchResponseTopicPartition
	a, _, moved := b.serve(from, request)
	response.DivergingEpoch.Epoch = int32(a.Diverging.Epoch)
	if a.OutOfRange {
		response.ErrorCode = int16(errcode.OffsetOutOfRange)
	} else if moved {
		response.ErrorCode = int16(errcode.OffsetMovedToTieredStorage)
	}
	return response
}

// listOffset handles ListOffsets for the special timestamps that a bootstrap uses.
func (b *broker) listOffset(timestamp int64) kafka.EpochOffset {
	switch timestamp {
	case listoffsets.Earliest:
		return b.withEpoch(b.log.LogStart())
	case listoffsets.EarliestLocal:
		return b.withEpoch(b.log.LocalStart())
	case listoffsets.LatestTiered:
		return b.lastTiered()
	default:
		panic(fmt.Sprintf("a bootstrap has listed the timestamp %d", timestamp))
	}
}

func (b *broker) withEpoch(offset kafka.Offset) kafka.EpochOffset {
	return kafka.EpochOffset{Epoch: b.log.Epochs().At(offset), Offset: offset}
}

// lastTiered handles ListOffsets for the highest remote offset.
func (b *broker) lastTiered() kafka.EpochOffset {
	if end := b.catalog.CopiedEnd(remotecore.LogOf(b.log.Tiering().Layout())); b.image.config.Tiered && b.catalog.loaded && end > b.log.LogStart() {
		return b.withEpoch(end - 1)
	}
	return kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}
}
