package consumer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// Validate performs the heartbeat validation that needs no group state (GroupCoordinatorService.throwIfConsumerGroupHeartbeatRequestIsInvalid).
func Validate(q *kmsg.ConsumerGroupHeartbeatRequest, assignors []string) error {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	why := ""
	switch {
	case (q.Version >= 1 || q.MemberEpoch > 0 || q.MemberEpoch == kind.Leaving) && blank(&q.MemberID):
		why = "MemberId can't be empty."
	case blank(&q.Group):
		why = "GroupId can't be empty."
	case blank(q.InstanceID):
		why = "InstanceId can't be empty."
	case blank(q.RackID):
		why = "RackId can't be empty."
	case q.MemberEpoch == kind.Joining && q.RebalanceTimeoutMillis == -1:
		why = "RebalanceTimeoutMs must be provided in first request."
	case q.MemberEpoch == kind.Joining && (q.Topics == nil || len(q.Topics) > 0):
		why = "TopicPartitions must be empty when (re-)joining."
	case q.MemberEpoch == kind.Joining && q.SubscribedTopicNames == nil && q.SubscribedTopicRegex == nil:
		why = "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
	case q.MemberEpoch == kind.LeavingStatic && q.InstanceID == nil:
		why = "InstanceId can't be null."
	case q.MemberEpoch < kind.LeavingStatic:
		why = "MemberEpoch is invalid."
	case q.ServerAssignor != nil && !slices.Contains(assignors, *q.ServerAssignor):
		return errcode.New(errcode.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *q.ServerAssignor,
			strings.Join(assignors, ", "))
	default:
		return nil
	}
	return errcode.New(errcode.InvalidRequest, "%s", why)
}
