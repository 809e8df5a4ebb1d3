package coordinator

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/group"
	"kvorum/broker/group/share"
	"kvorum/broker/sharestate"
	"kvorum/broker/statelog/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// Persister are the share coordinators (persister.Client). It answers questions of one verb about
// one group, each in its place.
type Persister interface {
	Ask(context.Context, []sharestate.Question) []sharestate.Answer
}

// introductionWait is how long the first heartbeat of a member waits for partitions that nobody has
// read yet: the share coordinator knows them after some ten milliseconds. Without that the member
// would read nothing until its next heartbeat, a second later or five.
const introductionWait = time.Second

// ShareGroupHeartbeat keeps a member in a share group, and tells it what it is to read
// (GroupCoordinatorService.shareGroupHeartbeat).
func (g *Groups) ShareGroupHeartbeat(ctx context.Context, c group.Client, q *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	if err := share.Check(q); err != nil {
		a := share.Refused(err)
		a.Version = q.Version
		return a
	}
	a := g.ask(ctx, q.GroupID, c, q).(*kmsg.ShareGroupHeartbeatResponse)
	if q.MemberEpoch != 0 || a.ErrorCode != 0 || len(a.Assignment.TopicPartitions) > 0 || !g.introduced(ctx, q.GroupID) {
		return a
	}
	next := *q
	next.MemberEpoch = a.MemberEpoch
	if b := g.ask(ctx, q.GroupID, c, &next).(*kmsg.ShareGroupHeartbeatResponse); b.ErrorCode == 0 {
		return b
	}
	return a
}

// introduced waits until a share group can read partitions of which the share coordinators are told.
// False: there are none, or it takes long.
func (g *Groups) introduced(ctx context.Context, id string) bool {
	p, err := g.PartitionOf(id)
	began := g.Clock.Now()
	for waited := false; err == nil && g.Clock.Now().Sub(began) < introductionWait; waited = true {
		going, code := g.Ask(ctx, p, core.Request{Read: func(s core.State) any { return s.(*group.Core).Introduces(id) }})
		if code != errors.None || going == false {
			return waited && code == errors.None
		}
		clock.Rest(ctx, 10*time.Millisecond)
	}
	return false
}

// ShareGroupDescribe describes share groups. AuthorizedOperations are the handler's.
func (g *Groups) ShareGroupDescribe(ctx context.Context, q *kmsg.ShareGroupDescribeRequest) *kmsg.ShareGroupDescribeResponse {
	a := kmsg.NewPtrShareGroupDescribeResponse()
	a.Version = q.Version
	for _, id := range q.GroupIDs {
		a.Groups = append(a.Groups, g.describeShare(ctx, id))
	}
	return a
}

func (g *Groups) describeShare(ctx context.Context, id string) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	if d.GroupID = id; id == "" {
		d.ErrorCode = int16(errors.InvalidGroupID)
		return d
	}
	p, err := g.PartitionOf(id)
	code := errors.CodeOf(err)
	if err == nil {
		var found kmsg.ShareGroupDescribeResponseGroup
		if code = g.read(ctx, p, func(s *group.State) { found = s.DescribeShare(g.config.Load(), id) }); code == errors.None {
			return found
		}
	}
	d.ErrorCode = int16(code)
	return d
}

// SharedParts are the partitions that a share group has begun to read; none if there is no such
// group.
func (g *Groups) SharedParts(ctx context.Context, id string) (parts share.Parts, _ errors.Code) {
	p, err := g.PartitionOf(id)
	if err != nil {
		return nil, errors.CodeOf(err)
	}
	found, code := g.Ask(ctx, p, core.Request{Read: func(s core.State) any { return s.(*group.Core).SharedParts(id) }})
	parts, _ = found.(share.Parts)
	return parts, code
}

// AlterShareGroupOffsets has a share group without members begin anew at other offsets, or one that
// is not there yet.
func (g *Groups) AlterShareGroupOffsets(
	ctx context.Context, c group.Client, q *kmsg.AlterShareGroupOffsetsRequest,
) *kmsg.AlterShareGroupOffsetsResponse {
	p, altered, code := askShare[*share.Altered](ctx, g, c, q.GroupID, q)
	if altered == nil {
		altered = share.RefusedAlter(code.Err()).(*share.Altered)
	}
	a := altered.AlterShareGroupOffsetsResponse
	a.Version = q.Version
	if len(altered.Initialize.From) == 0 {
		return a
	}
	refused, heard := g.initialize(ctx, p, altered.Initialize)
	if !heard { // the next coordinator does not know that it is done, and has the group begin by its settings
		a = share.RefusedAlter(errors.NotCoordinator.Err()).(*share.Altered).AlterShareGroupOffsetsResponse
		a.Version = q.Version
		return a
	}
	for i := range a.Topics {
		for j := range a.Topics[i].Partitions {
			r := &a.Topics[i].Partitions[j]
			if err := refused[place{a.Topics[i].TopicID, r.Partition}]; err != nil && r.ErrorCode == 0 {
				r.ErrorCode, r.ErrorMessage = told(err)
			}
		}
	}
	return a
}

// DeleteShareGroupOffsets has a share group without members forget what it has read of topics; a
// list that is nil stands for all of them.
func (g *Groups) DeleteShareGroupOffsets(
	ctx context.Context, c group.Client, q *kmsg.DeleteShareGroupOffsetsRequest,
) *kmsg.DeleteShareGroupOffsetsResponse {
	p, deleting, code := askShare[*share.Deleting](ctx, g, c, q.GroupID, q)
	if deleting == nil {
		deleting = share.RefusedDelete(code.Err()).(*share.Deleting)
	}
	a := deleting.DeleteShareGroupOffsetsResponse
	a.Version = q.Version
	if len(deleting.Forget) == 0 {
		return a
	}
	questions := questionsAbout(sharestate.Delete, q.GroupID, deleting.Forget)
	failed := map[kafka.TopicID]error{}
	for i, answer := range g.persister.Ask(ctx, questions) {
		// A share coordinator that has no state for a deleted topic rejects the request.
		gone := errors.CodeOf(answer.Err) == errors.UnknownTopicOrPartition && !g.topicExists(questions[i].Topic)
		if answer.Err != nil && !gone {
			failed[questions[i].Topic] = answer.Err
		}
	}
	var forgotten share.Forgotten
	for _, t := range deleting.Forget {
		r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		r.Topic, r.TopicID = t.Name, t.ID
		if err := failed[t.ID]; err != nil {
			r.ErrorCode, r.ErrorMessage = told(err)
		} else {
			forgotten = append(forgotten, t)
		}
		a.Topics = append(a.Topics, r)
	}
	g.tell(ctx, p, group.Told{Group: q.GroupID, Event: forgotten})
	return a
}

// dissolve has the share groups among some groups forgotten by the share coordinators, and returns
// those groups that can be deleted now, with the answers for the others.
func (g *Groups) dissolve(ctx context.Context, c group.Client, p kafka.PartitionID, ids []string) (ready []string, refused []kmsg.DeleteGroupsResponseGroup) {
	found := map[string]bool{}
	shares := found
	if g.read(ctx, p, func(s *group.State) {
		for _, id := range ids {
			found[id] = s.IsShareGroup(id)
		}
	}) != errors.None {
		shares = nil // nobody says what they are: the deletion will fail as well
	}
	for _, id := range ids {
		code := int16(0)
		if shares[id] {
			a := g.DeleteShareGroupOffsets(ctx, c, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: id})
			code = a.ErrorCode
			for _, t := range a.Topics {
				code = cmp.Or(code, t.ErrorCode)
			}
		}
		if code == 0 {
			ready = append(ready, id)
		} else {
			r := kmsg.NewDeleteGroupsResponseGroup()
			r.Group, r.ErrorCode = id, code
			refused = append(refused, r)
		}
	}
	return ready, refused
}

// askShare asks a share group. Without an answer the code says why.
func askShare[A kmsg.Response](ctx context.Context, g *Groups, c group.Client, id string, q kmsg.Request) (p kafka.PartitionID, a A, _ errors.Code) {
	if id == "" {
		return -1, a, errors.InvalidGroupID
	}
	p, err := g.PartitionOf(id)
	if err != nil {
		return p, a, errors.CodeOf(err)
	}
	answer, code := g.Ask(ctx, p, Request(c, [16]byte{}, q))
	a, _ = answer.(A)
	return p, a, code
}

func told(err error) (int16, *string) {
	code, message := errors.From(err)
	if message == nil {
		text := code.Message()
		message = &text
	}
	return int16(code), message
}

// place is a partition of a topic.
type place struct {
	topic     kafka.TopicID
	partition int32
}

// initialize has the share coordinators know of partitions, and tells the group what came of it. It
// returns why some are refused, and whether the group has heard.
func (g *Groups) initialize(ctx context.Context, p kafka.PartitionID, task share.Initialize) (refused map[place]error, heard bool) {
	var questions []sharestate.Question
	for _, from := range task.From {
		for _, n := range from.Partitions {
			questions = append(questions, sharestate.Question{
				Verb: sharestate.Initialize, Part: sharestate.Part{Group: task.Group, Topic: from.ID, Partition: n},
				StateEpoch: task.Epoch, Start: kafka.Offset(from.Offset),
			})
		}
	}
	refused, heard = map[place]error{}, true
	var why error
	for i, a := range g.persister.Ask(ctx, questions) {
		if a.Err != nil {
			refused[place{questions[i].Topic, questions[i].Partition}], why = a.Err, a.Err
		}
	}
	done, failed := task.Outcome(func(t kafka.TopicID, n int32) bool { return refused[place{t, n}] != nil })
	if len(done) > 0 {
		heard = g.tell(ctx, p, group.Told{Group: task.Group, Event: done})
	}
	if len(failed) > 0 && ctx.Err() == nil {
		g.Logger.Warn("partitions cannot be read by a share group yet", "group", task.Group, "partitions", len(failed), "error", why)
		g.tell(ctx, p, group.Told{Group: task.Group, Event: failed})
	}
	return refused, heard
}

// tell gives an event to a state until it is written, or somebody else coordinates it: then it
// returns false, and so it does when ctx ends first.
func (g *Groups) tell(ctx context.Context, p kafka.PartitionID, e core.Event) bool {
	for rest := 10 * time.Millisecond; ; rest = min(2*rest, time.Second) {
		_, code := g.Ask(ctx, p, core.Request{Event: e})
		if code == errors.None || code == errors.NotCoordinator || !clock.Rest(ctx, rest) {
			return code == errors.None
		}
	}
}
