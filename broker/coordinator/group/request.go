package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Request converts a client's request for one group into a request for the core. random is used to generate a member ID. Only OffsetFetch
// uses tails, because a read has no Env.
func Request(c core.Client, random [16]byte, tails core.LostTails, q kmsg.Request) logcore.Request {
	if f, ok := q.(*kmsg.OffsetFetchRequest); ok && !f.RequireStable {
		return logcore.Request{Settled: true, Read: func(s logcore.State) any { return s.(*core.Core).OffsetFetch(f, tails) }}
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
	switch q := q.(type) {
	case *kmsg.JoinGroupRequest:
		a := kmsg.NewPtrJoinGroupResponse()
		a.MemberID, a.ErrorCode = q.MemberID, int16(code)
		return a
	case *kmsg.LeaveGroupRequest:
		return &kmsg.LeaveGroupResponse{ErrorCode: int16(code)} // without results for the members
	case *kmsg.HeartbeatRequest:
		if code == errcode.CoordinatorLoadInProgress {
			return q.ResponseKind() // while the partition is loading, the member is assumed to be alive
		}
	case *kmsg.OffsetCommitRequest:
		if code == errcode.UnknownServerError {
			code = errcode.InvalidCommitOffsetSize // the commit does not fit in one batch
		}
	case *kmsg.OffsetFetchRequest:
		if code == errcode.CoordinatorNotAvailable {
			// Consumers before 3.9 treat this error as fatal here (GroupCoordinatorService.handleOffsetFetchException).
			code = errcode.NotCoordinator
		}
		a := kmsg.NewPtrOffsetFetchResponse()
		for _, g := range q.Groups {
			a.Groups = append(a.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: int16(code)})
		}
		return a
	}
	return protocol.Failure(&protocol.Request{Body: q}, code.Err())
}
