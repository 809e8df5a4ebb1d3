package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// offsetFetch handles OffsetFetch (key 9, versions 1 to 10; KafkaApis.handleOffsetFetchRequest).
//
// A request names one group before v8, and any number from v8. From v2, a null topic list means all topics of the group. v5 adds leader epochs, v7
// lets the client require stable offsets, and v10 identifies topics by ID. The offsets of a deleted topic are returned by name for as long as they
// are retained.
func (h *Handlers) offsetFetch(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest) kmsg.Response {
	if req.Version < 8 {
		return h.offsetFetchOne(ctx, c, req)
	}
	res := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	res.Groups = make([]kmsg.OffsetFetchResponseGroup, 0, len(req.Groups))
	for i := range req.Groups {
		res.Groups = append(res.Groups, h.fetchOffsets(ctx, c, req, &req.Groups[i]))
	}
	return res
}

// offsetFetchOne handles the versions that name a single group.
func (h *Handlers) offsetFetchOne(ctx context.Context, c *call, req *kmsg.OffsetFetchRequest) kmsg.Response {
	requested := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	if req.Topics != nil {
		requested.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(req.Topics))
	}
	for i := range req.Topics {
		requested.Topics = append(requested.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: req.Topics[i].Topic, Partitions: req.Topics[i].Partitions})
	}
	found := h.fetchOffsets(ctx, c, req, &requested)
	res := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	res.ErrorCode, res.Topics = found.ErrorCode, []kmsg.OffsetFetchResponseTopic{}
	if found.ErrorCode != 0 && req.Version < 2 { // v1 has no top-level error code
		for i := range requested.Topics {
			found.Topics = append(found.Topics, rejectedOffsets(&requested.Topics[i], errcode.Code(found.ErrorCode)))
		}
	}
	for _, t := range found.Topics {
		topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		res.Topics = append(res.Topics, topic)
	}
	return res
}

// fetchOffsets returns the result for one group. Topics that the client may not describe come last if the request lists topics, and are omitted if it
// requests all topics.
func (h *Handlers) fetchOffsets(
	ctx context.Context, c *call, req *kmsg.OffsetFetchRequest, requested *kmsg.OffsetFetchRequestGroup,
) kmsg.OffsetFetchResponseGroup {
	out := kmsg.NewOffsetFetchResponseGroup()
	out.Group, out.Topics = requested.Group, []kmsg.OffsetFetchResponseGroupTopic{}
	if !c.mayGroup(kmsg.ACLOperationDescribe, requested.Group) {
		out.ErrorCode = int16(errcode.GroupAuthorizationFailed)
		return out
	}
	byID := req.Version >= 10
	one, rejected := *requested, []kmsg.OffsetFetchResponseGroupTopic(nil)
	if requested.Topics != nil {
		one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(requested.Topics))
	}
	for i := range requested.Topics {
		t := requested.Topics[i]
		if byID {
			topic := c.image.Topic(t.TopicID)
			if topic == nil {
				rejected = append(rejected, rejectedOffsets(&t, errcode.UnknownTopicID))
				continue
			}
			t.Topic = topic.Name
		} else if topic := c.image.TopicByName(t.Topic); topic != nil {
			t.TopicID = topic.ID // exclude the offsets of an earlier topic with the same name
		}
		if !c.mayTopic(kmsg.ACLOperationDescribe, t.Topic) {
			rejected = append(rejected, rejectedOffsets(&t, errcode.TopicAuthorizationFailed))
			continue
		}
		one.Topics = append(one.Topics, t)
	}
	groupReq := &kmsg.OffsetFetchRequest{
		Version: max(8, req.Version), Groups: []kmsg.OffsetFetchRequestGroup{one}, RequireStable: req.RequireStable,
	}
	endWait := c.beginWait()
	found := h.cfg.Groups.OffsetFetch(ctx, c.client(), groupReq).Groups[0]
	endWait()
	out.ErrorCode = found.ErrorCode
	if found.ErrorCode != 0 {
		return out
	}
	for _, t := range found.Topics {
		if requested.Topics != nil || c.showOffsets(byID, &t) {
			out.Topics = append(out.Topics, t)
		}
	}
	out.Topics = append(out.Topics, rejected...)
	return out
}

// showOffsets reports whether a topic belongs in a response for all topics, and fills in its name or ID.
func (c *call) showOffsets(byID bool, t *kmsg.OffsetFetchResponseGroupTopic) bool {
	if t.Topic == "" { // retained offsets of a deleted topic, which may have been restored
		topic := c.image.Topic(t.TopicID)
		if topic == nil {
			return false
		}
		t.Topic = topic.Name
	}
	if byID {
		topic := c.image.TopicByName(t.Topic)
		if topic == nil {
			return false // a deleted topic has no ID
		}
		t.TopicID = topic.ID
	}
	return c.mayTopic(kmsg.ACLOperationDescribe, t.Topic)
}

func rejectedOffsets(t *kmsg.OffsetFetchRequestGroupTopic, code errcode.Code) kmsg.OffsetFetchResponseGroupTopic {
	out := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, p := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
			Partition: p, Offset: int64(kafka.NoOffset), LeaderEpoch: int32(kafka.NoEpoch), Metadata: new(""), ErrorCode: int16(code),
		})
	}
	return out
}
