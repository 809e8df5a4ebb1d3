package syncer

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/security/link"
)

// fetchShares reads the start offsets of share groups that have the same coordinator.
func (r *offsetReader) fetchShares(ctx context.Context, groups []*group) {
	req, byName := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), indexGroups(groups)
	for _, g := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.name})
	}
	body, err := r.do(ctx, groups[0].coordinator, req)
	if err != nil {
		fail(groups, err)
		return
	}
	fail(groups, errOmitted)
	for _, described := range body.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
		fetched := kmsg.OffsetFetchResponseGroup{ErrorCode: described.ErrorCode}
		var drained []kafka.TopicPartition
		for _, t := range described.Topics {
			topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				if body.GetVersion() >= 1 && p.Lag == 0 && p.StartOffset >= 0 && r.topics[t.Topic] {
					drained = append(drained, partition(t.Topic, p.Partition))
				}
				topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
					Partition: p.Partition, Offset: p.StartOffset, LeaderEpoch: -1, ErrorCode: p.ErrorCode,
				})
			}
			fetched.Topics = append(fetched.Topics, topic)
		}
		if g := byName[described.GroupID]; g != nil {
			r.store(g, fetched)
			g.drained = drained
		}
	}
}

// advanceDrained moves the start offsets of share groups without lag to the ends of their partitions. Apache Kafka stores a start offset only with the
// next acknowledgement, so the last records would otherwise be delivered again. Only a lag that was read after the end offset covers all records below it.
func (p *pass) advanceDrained(ctx context.Context, groups []*group, topics []core.SourceTopic, reader *offsetReader) error {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return len(g.drained) == 0 })
	consumed := setOf(topicsOf(groups))
	topics = slices.DeleteFunc(slices.Clone(topics), func(t core.SourceTopic) bool { return !consumed[t.Name] })
	ends, err := p.remote.listOffsets(ctx, sourceLeaders(topics), highWatermark)
	reader.read(ctx, groups)
	for _, g := range groups {
		for _, tp := range g.drained {
			if o, ok := g.offsets[tp]; ok && g.err == nil {
				g.offsets[tp] = core.Offset{Offset: max(o.Offset, ends[tp])}
			}
		}
	}
	return p.remote.cluster.Redact(err)
}

// commitAsShare sets the start offsets of a share group to the offsets of a commit, and passes each error code of the response to record.
func commitAsShare(ctx context.Context, conn *link.Conn, commit *kmsg.OffsetCommitRequest, record func(kafka.TopicPartition, int16)) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: commit.Group}
	for _, t := range commit.Topics {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p.Partition, StartOffset: p.Offset})
		}
		req.Topics = append(req.Topics, topic)
	}
	body, err := send(ctx, conn, req)
	if err != nil {
		return err
	}
	altered := body.(*kmsg.AlterShareGroupOffsetsResponse)
	if altered.ErrorCode != 0 {
		record(kafka.TopicPartition{}, altered.ErrorCode)
		return nil
	}
	for _, t := range altered.Topics {
		for _, p := range t.Partitions {
			record(partition(t.Topic, p.Partition), p.ErrorCode)
		}
	}
	return nil
}
