package share

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group/kind"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Altered is the answer to AlterShareGroupOffsets, once the share coordinator has done its part.
type Altered struct {
	*kmsg.AlterShareGroupOffsetsResponse
	Initialize Initialize
}

// Deleting is the answer to DeleteShareGroupOffsets, once the share coordinator has forgotten the
// partitions, which is told as Forgotten.
type Deleting struct {
	*kmsg.DeleteShareGroupOffsetsResponse
	Forget Parts
}

// RefusedAlter is the answer to an AlterShareGroupOffsets that is refused.
func RefusedAlter(err error) kmsg.Response {
	a := &Altered{AlterShareGroupOffsetsResponse: kmsg.NewPtrAlterShareGroupOffsetsResponse()}
	a.ErrorCode, a.ErrorMessage = refusal(err)
	return a
}

// RefusedDelete is the answer to a DeleteShareGroupOffsets that is refused.
func RefusedDelete(err error) kmsg.Response {
	a := &Deleting{DeleteShareGroupOffsetsResponse: kmsg.NewPtrDeleteShareGroupOffsetsResponse()}
	a.ErrorCode, a.ErrorMessage = refusal(err)
	return a
}

func refusal(err error) (int16, *string) {
	code, message := errors.From(err)
	if message == nil {
		return said(code)
	}
	return int16(code), message
}

// alter has deliveries begin anew, from offsets that an admin gives
// (GroupMetadataManager.alterShareGroupOffsets).
func (g *Group) alter(t *kind.Turn, q *kmsg.AlterShareGroupOffsetsRequest) *Altered {
	a := &Altered{kmsg.NewPtrAlterShareGroupOffsetsResponse(), Initialize{Group: g.id, Epoch: g.epoch}}
	if g.members.Len() > 0 {
		a.ErrorCode, a.ErrorMessage = said(errors.NonEmptyGroup)
		return a
	}
	var parts Parts
	for _, topic := range q.Topics {
		is := t.Topics.Named(topic.Topic)
		r := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		if r.Topic = topic.Topic; is != nil {
			r.TopicID = is.ID
		}
		for _, p := range topic.Partitions {
			rp := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			if rp.Partition = p.Partition; is == nil || p.Partition < 0 || int(p.Partition) >= is.PartitionCount() {
				rp.ErrorCode, rp.ErrorMessage = said(errors.UnknownTopicOrPartition)
			} else {
				part := Part{is.ID, is.Name, []int32{p.Partition}}
				parts, a.Initialize.From = append(parts, part), append(a.Initialize.From, From{part, p.StartOffset})
			}
			r.Partitions = append(r.Partitions, rp)
		}
		a.Topics = append(a.Topics, r)
	}
	if len(parts) > 0 {
		// A leader may have read the state of an earlier request, for a member that was put out of the group and has not heard
		// of it. Its writes are to be refused (KAFKA-20910: Apache Kafka 4.4 takes them).
		t.Write(kind.Key{Type: typeGroup, Group: g.id}, groupValue(g.epoch+1, g.hash))
		a.Initialize.Epoch = g.epoch
		p := g.status()
		parts = Parts{}.with(parts...)
		g.save(t, &progress{p.making.with(parts...), p.made, p.unmaking.drop(topicsOf(parts))})
		g.toldMs = t.NowMs
	}
	return a
}

// deleteOffsets has the share coordinator forget what the group has read of some topics, or of all
// if there is no list: then the group is to be deleted
// (GroupMetadataManager.sharePartitionsEligibleForOffsetDeletion, shareGroupBuildPartitionDeleteRequest).
func (g *Group) deleteOffsets(t *kind.Turn, q *kmsg.DeleteShareGroupOffsetsRequest) *Deleting {
	a := &Deleting{DeleteShareGroupOffsetsResponse: kmsg.NewPtrDeleteShareGroupOffsetsResponse()}
	switch {
	case g.members.Len() > 0:
		a.ErrorCode, a.ErrorMessage = said(errors.NonEmptyGroup)
		return a
	case g.progress == nil:
		return a
	case q.Topics == nil:
		g.dissolve(t, a)
		return a
	}
	next := *g.progress
	for _, topic := range q.Topics {
		is := t.Topics.Named(topic.Topic)
		r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		switch r.Topic = topic.Topic; {
		case is == nil:
			r.ErrorCode, r.ErrorMessage = said(errors.UnknownTopicOrPartition)
		case topicsOf(next.made)(is.ID):
			a.Forget = append(a.Forget, Part{is.ID, is.Name, next.made.of(is.ID)})
			this := func(id kafka.TopicID) bool { return id == is.ID }
			next.making, next.made = next.making.drop(this), next.made.drop(this)
			next.unmaking = next.unmaking.with(Part{ID: is.ID, Name: is.Name})
			continue
		case topicsOf(next.unmaking)(is.ID):
			a.Forget = append(a.Forget, everyPartition(is.ID, is.Name, is.PartitionCount())) // it was not heard of the last time
			continue
		default:
			why := "There is no offset information to delete."
			r.ErrorCode, r.ErrorMessage = int16(errors.UnknownTopicOrPartition), &why
		}
		a.Topics = append(a.Topics, r)
	}
	a.Forget = Parts{}.with(a.Forget...)
	if len(a.Forget) > 0 {
		g.save(t, &next)
	}
	return a
}

// dissolve has the share coordinator delete all state of the group. It has none for deleted topics, unless they are retained. Retained
// topics stay initialized until it confirms, so that the group cannot be deleted before: a later group with the same name would be fenced
// by the epoch of that state.
func (g *Group) dissolve(t *kind.Turn, a *Deleting) {
	p := g.progress
	again := slices.Clone(p.making)
	for _, topic := range p.unmaking {
		if is := t.Topics.Topic(topic.ID); is != nil {
			again = append(again, everyPartition(is.ID, is.Name, is.PartitionCount()))
		}
	}
	a.Forget = p.made.with(again...).drop(func(id kafka.TopicID) bool { return t.Topics.Topic(id) == nil })
	next := &progress{}
	for _, topic := range a.Forget {
		next.unmaking = append(next.unmaking, Part{ID: topic.ID, Name: topic.Name})
	}
	next.made = p.made.drop(func(id kafka.TopicID) bool { return !topicsOf(g.retained)(id) })
	a.Forget = a.Forget.with(next.made...)
	if len(p.made)+len(p.making) > 0 {
		g.save(t, next)
	}
}

// Dissolved reports whether the share coordinator has nothing of the group: then it can be deleted.
func (g *Group) Dissolved(topics *kind.Topics) bool {
	p := g.status()
	left := p.unmaking.drop(func(id kafka.TopicID) bool { return topics.Topic(id) == nil })
	return g.members.Len() == 0 && len(p.made)+len(p.making)+len(left) == 0
}

func everyPartition(id kafka.TopicID, name string, n int) Part {
	part := Part{id, name, make([]int32, n)}
	for i := range part.Partitions {
		part.Partitions[i] = int32(i)
	}
	return part
}

func said(code errors.Code) (int16, *string) {
	text := code.Message()
	return int16(code), &text
}
