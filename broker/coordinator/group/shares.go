package group

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/share"
	sharestate "kvorum/broker/coordinator/share/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Persister is the client of the share coordinators (persister.Client). All requests in one call have the same verb and group. The responses are in
// request order.
type Persister interface {
	Ask(context.Context, []sharestate.Op) []sharestate.Result
}

// initializeTimeout is how long a member's first heartbeat waits for partitions that the group has never consumed to be initialized. The share
// coordinator needs tens of milliseconds for that. Without the wait, the member would consume nothing until its next heartbeat, one to five seconds
// later.
const initializeTimeout = time.Second

// ShareGroupHeartbeat keeps a member of a share group alive and returns its assignment (GroupCoordinatorService.shareGroupHeartbeat).
func (g *Groups) ShareGroupHeartbeat(ctx context.Context, c core.Client, q *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	if err := share.Check(q); err != nil {
		a := share.ErrorResponse(err)
		a.Version = q.Version
		return a
	}
	a := g.dispatch(ctx, q.GroupID, c, q).(*kmsg.ShareGroupHeartbeatResponse)
	if q.MemberEpoch != 0 || a.ErrorCode != 0 || len(a.Assignment.TopicPartitions) > 0 || !g.awaitInitialized(ctx, q.GroupID) {
		return a
	}
	next := *q
	next.MemberEpoch = a.MemberEpoch
	if b := g.dispatch(ctx, q.GroupID, c, &next).(*kmsg.ShareGroupHeartbeatResponse); b.ErrorCode == 0 {
		return b
	}
	return a
}

// awaitInitialized waits until the share coordinators have initialized a share group's pending partitions. It returns false if no partitions are
// pending or if the wait times out.
func (g *Groups) awaitInitialized(ctx context.Context, id string) bool {
	start := g.Clock.Now()
	for waited := false; g.Clock.Now().Sub(start) < initializeTimeout; waited = true {
		initializing, code := g.readGroup(ctx, id, func(s *core.State) bool { return s.IsInitializing(id) })
		if code != errcode.None || !initializing {
			return waited && code == errcode.None
		}
		clock.Sleep(ctx, 10*time.Millisecond)
	}
	return false
}

// ShareGroupDescribe describes share groups. The handler fills in AuthorizedOperations.
func (g *Groups) ShareGroupDescribe(ctx context.Context, q *kmsg.ShareGroupDescribeRequest) *kmsg.ShareGroupDescribeResponse {
	a := q.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	for _, id := range q.GroupIDs {
		d, code := g.describe(ctx, id, func(s *core.State) kmsg.ShareGroupDescribeResponseGroup { return s.DescribeShare(g.config.Load(), id) })
		if code != errcode.None {
			d = kmsg.NewShareGroupDescribeResponseGroup()
			d.GroupID, d.ErrorCode = id, int16(code)
		}
		a.Groups = append(a.Groups, d)
	}
	return a
}

// SharePartitions returns the partitions that a share group has started to consume, or nil if the group does not exist.
func (g *Groups) SharePartitions(ctx context.Context, id string) (share.Parts, errcode.Code) {
	return g.readGroup(ctx, id, func(s *core.State) share.Parts { return s.SharePartitions(id) })
}

// AlterShareGroupOffsets resets the start offsets of a share group that is empty or does not exist yet.
func (g *Groups) AlterShareGroupOffsets(
	ctx context.Context, c core.Client, q *kmsg.AlterShareGroupOffsetsRequest,
) *kmsg.AlterShareGroupOffsetsResponse {
	p, altered, code := dispatchShare[*share.Altered](ctx, g, c, q.GroupID, q)
	if altered == nil {
		altered = share.AlterErrorResponse(code.Err()).(*share.Altered)
	}
	a := altered.AlterShareGroupOffsetsResponse
	a.Version = q.Version
	if len(altered.Initialize.From) == 0 {
		return a
	}
	rejected, delivered := g.initialize(ctx, p, altered.Initialize)
	if !delivered { // the next coordinator will not see the result and will start the group from its configs
		a = share.AlterErrorResponse(errcode.NotCoordinator.Err()).(*share.Altered).AlterShareGroupOffsetsResponse
		a.Version = q.Version
		return a
	}
	for i := range a.Topics {
		for j := range a.Topics[i].Partitions {
			r := &a.Topics[i].Partitions[j]
			if err := rejected[topicPartition{a.Topics[i].TopicID, r.Partition}]; err != nil && r.ErrorCode == 0 {
				r.ErrorCode, r.ErrorMessage = share.CodeAndMessage(err)
			}
		}
	}
	return a
}

// DeleteShareGroupOffsets deletes an empty share group's offsets for the given topics. A nil topic list means all topics.
func (g *Groups) DeleteShareGroupOffsets(
	ctx context.Context, c core.Client, q *kmsg.DeleteShareGroupOffsetsRequest,
) *kmsg.DeleteShareGroupOffsetsResponse {
	p, deleting, code := dispatchShare[*share.Deleting](ctx, g, c, q.GroupID, q)
	if deleting == nil {
		deleting = share.DeleteErrorResponse(code.Err()).(*share.Deleting)
	}
	a := deleting.DeleteShareGroupOffsetsResponse
	a.Version = q.Version
	if len(deleting.Partitions) == 0 {
		return a
	}
	requests := shareStateRequests(sharestate.Delete, q.GroupID, deleting.Partitions)
	failed := map[kafka.TopicID]error{}
	for i, response := range g.persister.Ask(ctx, requests) {
		// A share coordinator that has no state for a deleted topic rejects the request.
		gone := errcode.CodeOf(response.Err) == errcode.UnknownTopicOrPartition && !g.topicExists(requests[i].Topic)
		if response.Err != nil && !gone {
			failed[requests[i].Topic] = response.Err
		}
	}
	var forgotten share.StateDeleted
	for _, t := range deleting.Partitions {
		r := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		r.Topic, r.TopicID = t.Name, t.ID
		if err := failed[t.ID]; err != nil {
			r.ErrorCode, r.ErrorMessage = share.CodeAndMessage(err)
		} else {
			forgotten = append(forgotten, t)
		}
		a.Topics = append(a.Topics, r)
	}
	g.deliver(ctx, p, core.GroupEvent{Group: q.GroupID, Event: forgotten})
	return a
}

// deleteShareState deletes the state of the share groups among ids from the share coordinators. It returns the groups that can now be deleted, and
// error responses for the rest.
func (g *Groups) deleteShareState(ctx context.Context, c core.Client, p kafka.PartitionID, ids []string) (ready []string,
	rejected []kmsg.DeleteGroupsResponseGroup) {
	// If the read fails, the group types are unknown, and the deletion will fail too.
	shares, _ := g.read(ctx, p, func(s *core.State) map[string]bool {
		found := map[string]bool{}
		for _, id := range ids {
			found[id] = s.IsShareGroup(id)
		}
		return found
	})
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
			rejected = append(rejected, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: code})
		}
	}
	return ready, rejected
}

// dispatchShare sends a request to a share group. If there is no response, the error code gives the reason.
func dispatchShare[A kmsg.Response](ctx context.Context, g *Groups, c core.Client, id string, q kmsg.Request) (p kafka.PartitionID, a A, _ errcode.Code) {
	if id == "" {
		return -1, a, errcode.InvalidGroupID
	}
	p, err := g.PartitionOf(id)
	if err != nil {
		return p, a, errcode.CodeOf(err)
	}
	response, code := g.Submit(ctx, p, Request(c, [16]byte{}, nil, q))
	a, _ = response.(A)
	return p, a, code
}

// topicPartition identifies a partition by topic ID.
type topicPartition struct {
	topic     kafka.TopicID
	partition int32
}

// initialize initializes partitions at the share coordinators and reports the outcome to the group. It returns the error for each rejected partition
// and whether the group recorded the outcome.
func (g *Groups) initialize(ctx context.Context, p kafka.PartitionID, task share.Initialize) (rejected map[topicPartition]error, delivered bool) {
	var requests []sharestate.Op
	for _, from := range task.From {
		for _, n := range from.Partitions {
			requests = append(requests, sharestate.Op{
				Type: sharestate.Initialize, Part: sharestate.Part{Group: task.Group, Topic: from.ID, Partition: n},
				StateEpoch: task.Epoch, Start: kafka.Offset(from.Offset),
			})
		}
	}
	rejected, delivered = map[topicPartition]error{}, true
	var lastErr error
	for i, a := range g.persister.Ask(ctx, requests) {
		if a.Err != nil {
			rejected[topicPartition{requests[i].Topic, requests[i].Partition}], lastErr = a.Err, a.Err
		}
	}
	done, failed := task.Outcome(func(t kafka.TopicID, n int32) bool { return rejected[topicPartition{t, n}] != nil })
	if len(done) > 0 {
		delivered = g.deliver(ctx, p, core.GroupEvent{Group: task.Group, Event: done})
	}
	if len(failed) > 0 && ctx.Err() == nil {
		g.Logger.Warn("failed to initialize share partitions", "group", task.Group, "partitions", len(failed), "error", lastErr)
		g.deliver(ctx, p, core.GroupEvent{Group: task.Group, Event: failed})
	}
	return rejected, delivered
}

// deliver submits an event to a partition and retries until the event is written. It returns false if this broker is no longer the coordinator or if
// ctx is done first.
func (g *Groups) deliver(ctx context.Context, p kafka.PartitionID, e logcore.Event) bool {
	retry := backoff.Schedule{Initial: 10 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		_, code := g.Submit(ctx, p, logcore.Request{Event: e})
		if code == errcode.None || code == errcode.NotCoordinator || !clock.Sleep(ctx, retry.Jittered(attempt, rand.Float64())) {
			return code == errcode.None
		}
	}
}
