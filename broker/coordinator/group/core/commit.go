package core

import (
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// committer identifies the sender of an offset commit.
type committer struct {
	group, member string
	instance      *string
	generation    int32
	transactional bool
	version       int16
	// partitions lists the partitions being committed. It is set only for non-classic groups.
	partitions []kind.Partition
	// highWatermarks is what the leaders reported for this commit.
	highWatermarks HighWatermarks
}

// validateCommit decides whether offsets may be committed. It returns the group if the commit also refreshes the member's session
// (OffsetMetadataManager.validateOffsetCommit, ClassicGroup.validateOffsetCommit).
func (t *step) validateCommit(c committer) (keepAlive *group, _ errcode.Code) {
	g, ok := t.groups.Get(c.group)
	switch o := t.modern(c.group); {
	case o != nil:
		return nil, o.MayCommit(&kind.Commit{
			Member: c.member, Instance: c.instance, Epoch: c.generation, Transactional: c.transactional, Version: c.version, Partitions: c.partitions,
		})
	case t.isModern(c.group):
		return nil, errcode.GroupIDNotFound // share group offsets are stored by the share coordinator
	case !ok && c.generation < 0:
		return nil, errcode.None // from a standalone consumer or an admin client
	case !ok && (c.transactional && c.version >= 6 || !c.transactional && c.version >= 9):
		return nil, errcode.GroupIDNotFound
	case !ok:
		return nil, errcode.IllegalGeneration
	case c.generation < 0 && g.phase == Empty:
		return nil, errcode.None
	case c.generation >= 0 || c.member != "" || c.instance != nil:
		if code := g.validate(c.member, c.instance); code != errcode.None {
			return nil, code
		}
		if c.generation != g.generation && !planted.Is(planted.AnyGenerationCommits) {
			return nil, errcode.IllegalGeneration
		}
	case !c.transactional:
		return nil, errcode.UnknownMemberID // a non-member cannot commit while the group has members
	}
	if c.transactional {
		return nil, errcode.None // versions before 3 do not identify the member
	}
	if g.phase == CompletingRebalance {
		return nil, errcode.RebalanceInProgress
	}
	return g, errcode.None
}

// commit writes offsets. For v10, the handler has already resolved topic IDs to names and removed the topics that do not exist.
func (t *step) commit(q *kmsg.OffsetCommitRequest, highWatermarks HighWatermarks) *kmsg.OffsetCommitResponse {
	sender := committer{q.Group, q.MemberID, q.InstanceID, q.Generation, false, q.Version, nil, highWatermarks}
	if t.modern(q.Group) != nil {
		for _, topic := range q.Topics {
			for _, p := range topic.Partitions {
				if !t.tooLong(kind.Text(p.Metadata)) { // oversized metadata is rejected separately
					sender.partitions = append(sender.partitions, kind.Partition{Topic: topic.TopicID, Name: topic.Topic, Number: p.Partition})
				}
			}
		}
	}
	g, code := t.validateCommit(sender)
	if g != nil {
		if m := g.member(q.MemberID); m != nil {
			t.resetSession(g, m)
		}
	}
	expire := int64(-1)
	if q.Version >= 2 && q.Version <= 4 && q.RetentionTimeMillis != -1 {
		expire = t.env.WallMs + q.RetentionTimeMillis
	}
	a := kmsg.NewPtrOffsetCommitResponse()
	a.Topics = make([]kmsg.OffsetCommitResponseTopic, 0, len(q.Topics))
	for _, topic := range q.Topics {
		r := kmsg.OffsetCommitResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
		r.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, 0, len(topic.Partitions))
		for _, p := range topic.Partitions {
			c := Committed{
				Offset: kafka.Offset(p.Offset), LeaderEpoch: noEpochBefore(q.Version, 6, p.LeaderEpoch), Metadata: kind.Text(p.Metadata),
				CommitMs: t.env.WallMs, ExpireMs: expire, TopicID: topic.TopicID,
			}
			if q.Version == 1 && p.Timestamp != -1 {
				c.CommitMs = p.Timestamp
			}
			if expire != -1 {
				c.TopicID = kafka.TopicID{} // the only record version with an expiry time has no topic ID
			}
			pc := code
			if pc == errcode.None {
				pc = t.writeOffset(offsetRef{q.Group, topic.Topic, kafka.PartitionID(p.Partition)}, -1, &c, &sender)
			}
			r.Partitions = append(r.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(pc)})
		}
		a.Topics = append(a.Topics, r)
	}
	return a
}

// commitInTransaction writes offsets that take effect when the producer's transaction commits. The partition's log validates the producer.
func (t *step) commitInTransaction(q *kmsg.TxnOffsetCommitRequest, guard kafka.Guard, highWatermarks HighWatermarks) *kmsg.TxnOffsetCommitResponse {
	sender := committer{q.Group, q.MemberID, q.InstanceID, q.Generation, true, q.Version, nil, highWatermarks}
	if t.modern(q.Group) != nil {
		for _, topic := range q.Topics {
			for _, p := range topic.Partitions {
				if !t.tooLong(kind.Text(p.Metadata)) { // oversized metadata is rejected separately
					sender.partitions = append(sender.partitions, kind.Partition{Topic: topic.TopicID, Name: topic.Topic, Number: p.Partition})
				}
			}
		}
	}
	if q.Version < 3 {
		sender.generation = -1
	}
	_, code := t.validateCommit(sender)
	if q.Group == "" {
		code = errcode.InvalidGroupID
	}
	producer := kafka.ProducerID(q.ProducerID)
	t.out.Transaction = &logcore.Transaction{Producer: producer, Epoch: q.ProducerEpoch, Guard: guard}
	a := kmsg.NewPtrTxnOffsetCommitResponse()
	for _, topic := range q.Topics {
		r := kmsg.TxnOffsetCommitResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
		for _, p := range topic.Partitions {
			c := Committed{
				Offset: kafka.Offset(p.Offset), LeaderEpoch: noEpochBefore(q.Version, 2, p.LeaderEpoch), Metadata: kind.Text(p.Metadata),
				CommitMs: t.env.WallMs, ExpireMs: -1, TopicID: topic.TopicID,
			}
			pc := code
			if pc == errcode.None {
				pc = t.writeOffset(offsetRef{q.Group, topic.Topic, kafka.PartitionID(p.Partition)}, producer, &c, &sender)
			}
			r.Partitions = append(r.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(pc)})
		}
		a.Topics = append(a.Topics, r)
	}
	return a
}

// tooLong reports whether the metadata of an offset is longer than offset.metadata.max.bytes.
func (t *step) tooLong(metadata string) bool {
	return utf16Length(metadata) > t.env.Config.OffsetMetadataMax
}

// writeOffset writes one offset, unless its metadata is too long.
func (t *step) writeOffset(ref offsetRef, producer kafka.ProducerID, c *Committed, sender *committer) errcode.Code {
	if t.tooLong(c.Metadata) {
		return errcode.OffsetMetadataTooLarge
	}
	key := ref.key()
	if was, ok := t.offsets.Get(string(key)); ok && planted.Is(planted.ObsoleteEpoch) {
		c.LeaderEpoch = was.LeaderEpoch
	}
	stateKey := string(key)
	c.At = t.end
	c.Evidence = t.evidenceFor(ref, stateKey, c, sender)
	t.storeOffset(ref, stateKey, producer, c)
	t.write(logcore.Record{Key: key, Value: c.value()})
	t.out.Commits++
	return errcode.None
}

// noEpochBefore returns the leader epoch of a request, or NoEpoch if the request version predates the field.
func noEpochBefore(version, from int16, epoch int32) kafka.LeaderEpoch {
	if version < from {
		return kafka.NoEpoch
	}
	return kafka.LeaderEpoch(epoch)
}

// utf16Length returns the length of s in UTF-16 code units, like Java's String.length.
func utf16Length(s string) int {
	n := utf8.RuneCountInString(s)
	for _, r := range s {
		if r > 0xffff {
			n++
		}
	}
	return n
}
