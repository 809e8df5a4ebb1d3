package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// Request converts a client's request for one group into a request for the core. random is used to generate a member ID.
func Request(c core.Client, random [16]byte, q kmsg.Request) logcore.Request {
	if f, ok := q.(*kmsg.OffsetFetchRequest); ok && !f.RequireStable {
		return logcore.Request{Settled: true, Read: func(s logcore.State) any { return s.(*core.Core).OffsetFetch(f) }}
	}
	return logcore.Request{Event: core.ClientRequest{Client: c, Body: q, Random: random}}
}

// Response returns the response to send to the client. This is the core's result or, if the request failed, an error response with the given code.
func Response(q kmsg.Request, response any, code errcode.Code) kmsg.Response {
	a, ok := response.(kmsg.Response)
	if !ok {
		a = errorResponse(q, code)
	}
	a.SetVersion(q.GetVersion())
	return a
}

// errorResponse returns the response for a request that failed as a whole.
func errorResponse(q kmsg.Request, code errcode.Code) kmsg.Response {
	c := int16(code)
	switch q := q.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		a := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		a.ErrorCode = c
		return a
	case *kmsg.ShareGroupHeartbeatRequest:
		a := kmsg.NewPtrShareGroupHeartbeatResponse()
		a.ErrorCode = c
		return a
	case *kmsg.JoinGroupRequest:
		a := kmsg.NewPtrJoinGroupResponse()
		a.MemberID, a.ErrorCode = q.MemberID, c
		return a
	case *kmsg.SyncGroupRequest:
		a := kmsg.NewPtrSyncGroupResponse()
		a.ErrorCode = c
		return a
	case *kmsg.HeartbeatRequest:
		a := kmsg.NewPtrHeartbeatResponse()
		if code != errcode.CoordinatorLoadInProgress {
			a.ErrorCode = c // while the partition is loading, the member is assumed to be alive
		}
		return a
	case *kmsg.LeaveGroupRequest:
		a := kmsg.NewPtrLeaveGroupResponse()
		a.ErrorCode = c
		return a
	case *kmsg.OffsetCommitRequest:
		return failedCommit(q, code)
	case *kmsg.TxnOffsetCommitRequest:
		return failedTransaction(q, c)
	case *kmsg.OffsetDeleteRequest:
		a := kmsg.NewPtrOffsetDeleteResponse()
		a.ErrorCode = c
		return a
	case *kmsg.DeleteGroupsRequest:
		a := kmsg.NewPtrDeleteGroupsResponse()
		for _, id := range q.Groups {
			a.Groups = append(a.Groups, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: c})
		}
		return a
	case *kmsg.OffsetFetchRequest:
		if code == errcode.CoordinatorNotAvailable {
			// Consumers before 3.9 treat this error as fatal here (GroupCoordinatorService.handleOffsetFetchException).
			c = int16(errcode.NotCoordinator)
		}
		a := kmsg.NewPtrOffsetFetchResponse()
		for _, g := range q.Groups {
			a.Groups = append(a.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: c})
		}
		return a
	}
	return nil
}

func failedCommit(q *kmsg.OffsetCommitRequest, code errcode.Code) kmsg.Response {
	if code == errcode.UnknownServerError {
		code = errcode.InvalidCommitOffsetSize // the commit does not fit in one batch
	}
	a := kmsg.NewPtrOffsetCommitResponse()
	for _, t := range q.Topics {
		r := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			r.Partitions = append(r.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(code)})
		}
		a.Topics = append(a.Topics, r)
	}
	return a
}

func failedTransaction(q *kmsg.TxnOffsetCommitRequest, code int16) kmsg.Response {
	a := kmsg.NewPtrTxnOffsetCommitResponse()
	for _, t := range q.Topics {
		r := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			r.Partitions = append(r.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		a.Topics = append(a.Topics, r)
	}
	return a
}
