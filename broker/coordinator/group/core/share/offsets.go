package share

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Altered holds the AlterShareGroupOffsets response. The shell sends it after the share coordinator has executed Initialize.
type Altered struct {
	*kmsg.AlterShareGroupOffsetsResponse
	Initialize Initialize
}

// Deleting holds the DeleteShareGroupOffsets response. The shell sends it after the share coordinator has deleted the state of the partitions in
// Partitions, and reports that deletion with StateDeleted.
type Deleting struct {
	*kmsg.DeleteShareGroupOffsetsResponse
	Partitions Parts
}

// AlterErrorResponse returns the error response for a rejected AlterShareGroupOffsets request.
func AlterErrorResponse(err error) kmsg.Response {
	a := &Altered{AlterShareGroupOffsetsResponse: kmsg.NewPtrAlterShareGroupOffsetsResponse()}
	a.ErrorCode, a.ErrorMessage = CodeAndMessage(err)
	return a
}

// DeleteErrorResponse returns the error response for a rejected DeleteShareGroupOffsets request.
func DeleteErrorResponse(err error) kmsg.Response {
	a := &Deleting{DeleteShareGroupOffsetsResponse: kmsg.NewPtrDeleteShareGroupOffsetsResponse()}
	a.ErrorCode, a.ErrorMessage = CodeAndMessage(err)
	return a
}

// CodeAndMessage returns the error code and the message of a share group response. Like Apache Kafka, it also returns a default message.
func CodeAndMessage(err error) (int16, *string) {
	code, message := errcode.From(err)
	return int16(code), cmp.Or(message, new(code.Message()))
}

// alter resets the start offsets to those that an admin client specifies (GroupMetadataManager.alterShareGroupOffsets).
func (g *Group) alter(t *kind.Turn, q *kmsg.AlterShareGroupOffsetsRequest) *Altered {
	a := &Altered{kmsg.NewPtrAlterShareGroupOffsetsResponse(), Initialize{Group: g.id, Epoch: g.epoch}}
	if g.members.Len() > 0 {
		a.ErrorCode, a.ErrorMessage = codeAndMessage(errcode.NonEmptyGroup)
		return a
	}
	var parts Parts
	for _, topic := range q.Topics {
		meta := t.Topics.Named(topic.Topic)
		r := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		if r.Topic = topic.Topic; meta != nil {
			r.TopicID = meta.ID
		}
		for _, p := range topic.Partitions {
			rp := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			if rp.Partition = p.Partition; meta == nil || p.Partition < 0 || int(p.Partition) >= meta.PartitionCount() {
				rp.ErrorCode, rp.ErrorMessage = codeAndMessage(errcode.UnknownTopicOrPartition)
			} else {
				part := Part{meta.ID, meta.Name, []int32{p.Partition}}
				parts, a.Initialize.From = append(parts, part), append(a.Initialize.From, From{part, p.StartOffset})
			}
			r.Partitions = append(r.Partitions, rp)
		}
		a.Topics = append(a.Topics, r)
	}
	if len(parts) > 0 {
		// A partition leader may have read the state of an earlier request, on behalf of a member that was fenced and does not know it yet. Bump the epoch
		// so that the leader's writes are rejected. Apache Kafka 4.4 accepts them (KAFKA-20910).
		t.Write(kind.Key{Type: typeGroup, Group: g.id}, groupValue(g.epoch+1, g.hash))
		a.Initialize.Epoch = g.epoch
		p := g.status()
		parts = Parts{}.with(parts...)
		g.save(t, &progress{p.initializing.with(parts...), p.initialized, p.deleting.drop(topicsOf(parts))})
		g.initRequestedMs = t.NowMs
	}
	return a
}

// deleteOffsets requests the deletion of the group's share state for the given topics. A nil list means all topics and precedes the deletion of the
// group (GroupMetadataManager.sharePartitionsEligibleForOffsetDeletion, shareGroupBuildPartitionDeleteRequest).
func (g *Group) deleteOffsets(t *kind.Turn, q *kmsg.DeleteShareGroupOffsetsRequest) *Deleting {
	a := &Deleting{DeleteShareGroupOffsetsResponse: kmsg.NewPtrDeleteShareGroupOffsetsResponse()}
	switch {
	case g.members.Len() > 0:
		a.ErrorCode, a.ErrorMessage = codeAndMessage(errcode.NonEmptyGroup)
		return a
	case g.progress == nil:
		return a
	case q.Topics == nil:
		g.deleteAllState(t, a)
		return a
	}
	next, deleted := *g.progress, map[string]bool{}
	for _, topic := range q.Topics {
		if deleted[topic.Topic] {
			continue
		}
		meta := t.Topics.Named(topic.Topic)
		r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		switch r.Topic = topic.Topic; {
		case meta == nil:
			r.ErrorCode, r.ErrorMessage = codeAndMessage(errcode.UnknownTopicOrPartition)
		case topicsOf(next.initialized)(meta.ID):
			a.Partitions = append(a.Partitions, Part{meta.ID, meta.Name, next.initialized.of(meta.ID)})
			this := func(id kafka.TopicID) bool { return id == meta.ID }
			next.initializing, next.initialized = next.initializing.drop(this), next.initialized.drop(this)
			next.deleting = next.deleting.with(Part{ID: meta.ID, Name: meta.Name})
			continue
		case topicsOf(next.deleting)(meta.ID):
			a.Partitions = append(a.Partitions, everyPartition(meta.ID, meta.Name, meta.PartitionCount())) // the previous attempt had no result
			deleted[topic.Topic] = true
			continue
		default:
			r.ErrorCode, r.ErrorMessage = int16(errcode.UnknownTopicOrPartition), new("There is no offset information to delete.")
		}
		a.Topics = append(a.Topics, r)
	}
	a.Partitions = Parts{}.with(a.Partitions...)
	if len(a.Partitions) > 0 {
		g.save(t, &next)
	}
	return a
}

// deleteAllState requests the deletion of all of the group's share state. The share coordinator has no state for deleted topics, unless they are retained.
// Retained topics stay initialized until the share coordinator confirms the deletion, so the group cannot be deleted earlier. Otherwise, the epoch of the
// leftover state would fence a later group with the same ID.
func (g *Group) deleteAllState(t *kind.Turn, a *Deleting) {
	p := g.progress
	again := slices.Clone(p.initializing)
	for _, topic := range p.deleting {
		if meta := t.Topics.Topic(topic.ID); meta != nil {
			again = append(again, everyPartition(meta.ID, meta.Name, meta.PartitionCount()))
		}
	}
	a.Partitions = p.initialized.with(again...).drop(func(id kafka.TopicID) bool { return t.Topics.Topic(id) == nil })
	next := &progress{}
	for _, topic := range a.Partitions {
		next.deleting = append(next.deleting, Part{ID: topic.ID, Name: topic.Name})
	}
	next.initialized = p.initialized.drop(func(id kafka.TopicID) bool { return !topicsOf(g.retained)(id) })
	a.Partitions = a.Partitions.with(next.initialized...)
	if len(p.initialized)+len(p.initializing) > 0 {
		g.save(t, next)
	}
}

// IsDeletable reports whether the group is empty and has no state at the share coordinator, so that it can be deleted.
func (g *Group) IsDeletable(topics *kind.Topics) bool {
	p := g.status()
	left := p.deleting.drop(func(id kafka.TopicID) bool { return topics.Topic(id) == nil })
	return g.members.Len() == 0 && len(p.initialized)+len(p.initializing)+len(left) == 0
}

func everyPartition(id kafka.TopicID, name string, n int) Part {
	part := Part{id, name, make([]int32, n)}
	for i := range part.Partitions {
		part.Partitions[i] = int32(i)
	}
	return part
}

func codeAndMessage(code errcode.Code) (int16, *string) { return int16(code), new(code.Message()) }
