package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// byTopicID is the first version of Fetch that names topics by id. Every release
// that may be in a cluster with this one has it.
const byTopicID = 13

// takeAll gives each partition of an answer to its replica. The error is one of
// the connection.
func (f *fetcher) takeAll(ctx context.Context, answer *kmsg.FetchResponse) error {
	if answer.Version < byTopicID {
		return fmt.Errorf("the broker serves Fetch up to version %d only, and %d is needed", answer.Version, byTopicID)
	}
	var outside []*lane
	for i := range answer.Topics {
		t := &answer.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			l := f.lanes[partitionKey{t.TopicID, kafka.PartitionID(p.Partition)}]
			switch {
			case l == nil || !l.inSession: // not asked for, or no more
			case errors.Code(p.ErrorCode) == errors.OffsetOutOfRange:
				outside = append(outside, l)
			default:
				f.take(l, p)
			}
		}
	}
	for _, l := range outside { // at last, for another request takes the answer's bytes
		if err := f.comeBack(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// take gives one partition's answer to its replica (AbstractFetcherThread.
// processFetchRequest). What goes wrong with one partition rests that one only.
func (f *fetcher) take(l *lane, p *kmsg.FetchResponseTopicPartition) {
	a := answerOf(p)
	switch code := errors.Code(p.ErrorCode); code {
	case errors.None:
	case errors.FencedLeaderEpoch:
		a.Fenced = true
	default:
		// The leader may not have heard of its election or of this replica yet, or
		// has lost both; the image tells here, too, when that is so.
		f.logger.Debug("partition is not fetched", "partition", l.partition.name, "error", code.Err())
		f.rest(l)
		return
	}
	f.ps.fetching.count(l.partition.name, len(p.RecordBatches))
	if a.Records && !l.partition.Log().RoomFor(storage.Followers, len(p.RecordBatches)) {
		f.decline(l, a)
		return
	}
	if f.give(l, a, p.RecordBatches) {
		f.ps.counters.replicationBytesIn.Add(int64(len(p.RecordBatches)))
	}
}

func answerOf(p *kmsg.FetchResponseTopicPartition) core.Answer {
	return core.Answer{
		HighWatermark: kafka.Offset(p.HighWatermark), LogStart: kafka.Offset(p.LogStartOffset), Records: len(p.RecordBatches) > 0,
		Diverging: kafka.EpochOffset{Epoch: kafka.LeaderEpoch(p.DivergingEpoch.Epoch), Offset: kafka.Offset(p.DivergingEpoch.EndOffset)},
	}
}

// fullPause is how long a replica on a full disk is not fetched after the leader has sent
// records in vain: one batch comes however little is asked for. What was deleted at the
// leader is deleted here as late.
const fullPause = time.Second

// decline takes everything from an answer but the records, for which there is no room:
// the replica stays where it is and asks for them again until there is. The first time
// it asks at once, so that the leader hears that nobody need wait for it.
func (f *fetcher) decline(l *lane, a core.Answer) {
	a.Records = false
	if f.give(l, a, nil) && l.asked.full {
		f.restFor(l, fullPause)
	}
}

// give lets a replica do what an answer asks for.
func (f *fetcher) give(l *lane, a core.Answer, records []byte) bool {
	if _, err := l.partition.take(l.asked.Ask, a, records); err != nil {
		f.rest(l)
		return false
	}
	l.failures = 0
	f.session.touch(l)
	return true
}

// comeBack finds out how a replica whose end is not in the leader's log goes on.
func (f *fetcher) comeBack(ctx context.Context, l *lane) error {
	a, err := f.bounds(ctx, l)
	if err != nil {
		return err
	}
	if !a.OutOfRange || !f.give(l, a, nil) {
		f.rest(l)
	}
	return nil
}

// bounds asks the leader where its log begins and ends. An answer that is not
// OutOfRange says that the leader did not tell.
func (f *fetcher) bounds(ctx context.Context, l *lane) (core.Answer, error) {
	return f.ps.bounds(l.partition.name, l.asked.LeaderEpoch, func(req kmsg.Request) (kmsg.Response, error) { return f.ask(ctx, req, false) })
}

// bounds is what a leader says to a follower of where its log begins and ends.
func (ps *Partitions) bounds(tp kafka.TopicPartition, epoch kafka.LeaderEpoch, ask asking) (core.Answer, error) {
	a := core.Answer{Diverging: noDivergence}
	end, ok, err := ps.listOffset(tp, epoch, Latest, ask)
	if err != nil || !ok {
		return a, err
	}
	// The local start of a tiered log is not its log start offset. Adopting it would make Apache Kafka delete the remote segments.
	start, ok, err := ps.listOffset(tp, epoch, Earliest, ask)
	if err != nil || !ok {
		return a, err
	}
	a.OutOfRange, a.LogStart, a.LogEnd = true, start, end
	return a, nil
}

// asking sends a request to a leader.
type asking func(kmsg.Request) (kmsg.Response, error)

func (ps *Partitions) listOffset(
	tp kafka.TopicPartition, epoch kafka.LeaderEpoch, timestamp int64, ask asking,
) (kafka.Offset, bool, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = int32(ps.self)
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = tp.Topic
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.Timestamp = int32(tp.Partition), int32(epoch), timestamp
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := ask(req)
	if err != nil {
		return 0, false, err
	}
	answer, ok := resp.(*kmsg.ListOffsetsResponse)
	if !ok || len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
		return 0, false, fmt.Errorf("the answer to a ListOffsets for one partition is not for one partition")
	}
	found := &answer.Topics[0].Partitions[0]
	return kafka.Offset(found.Offset), found.ErrorCode == 0 && found.Offset >= 0, nil
}
