package streams

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// Check performs the heartbeat validation that needs no group state, in the same order as Apache Kafka
// (GroupCoordinatorService.streamsGroupHeartbeat).
func Check(q *kmsg.StreamsGroupHeartbeatRequest) error {
	if q.Topology != nil {
		for i := range q.Topology.Subtopologies {
			if len(q.Topology.Subtopologies[i].SourceTopicRegex) > 0 {
				return invalidRequest("Regular expressions for source topics are not supported yet.")
			}
		}
	}
	for _, field := range []struct {
		name  string
		value *string
	}{{"MemberId", &q.MemberID}, {"GroupId", &q.Group}, {"InstanceId", q.InstanceID}, {"RackId", q.RackID}} {
		if field.value != nil && strings.TrimSpace(*field.value) == "" {
			return invalidRequest(field.name + " can't be empty.")
		}
	}
	if err := checkJoining(q); err != nil {
		return err
	}
	switch some := q.ActiveTasks != nil || q.StandbyTasks != nil || q.WarmupTasks != nil; {
	case q.MemberEpoch == kind.LeavingStatic && q.InstanceID == nil:
		return invalidRequest("InstanceId can't be null.")
	case q.MemberEpoch < kind.LeavingStatic:
		return errcode.New(errcode.InvalidRequest, "MemberEpoch is %d, but must be greater than or equal to -2.", q.MemberEpoch)
	case some && ownedBy(q) == nil:
		return invalidRequest("If one task-type is non-null, all must be non-null.")
	case q.MemberEpoch != kind.Joining && q.Topology != nil:
		return invalidRequest("Topology can only be provided when (re-)joining.")
	}
	return nil
}

// checkJoining validates the fields that are required when a member joins.
func checkJoining(q *kmsg.StreamsGroupHeartbeatRequest) error {
	switch none := func(tasks []kmsg.TaskIDs) bool { return tasks != nil && len(tasks) == 0 }; {
	case q.MemberEpoch != kind.Joining:
		return nil
	case q.RebalanceTimeoutMillis == -1:
		return invalidRequest("RebalanceTimeoutMs must be provided in first request.")
	case !none(q.ActiveTasks):
		return invalidRequest("ActiveTasks must be empty when (re-)joining.")
	case !none(q.StandbyTasks):
		return invalidRequest("StandbyTasks must be empty when (re-)joining.")
	case !none(q.WarmupTasks):
		return invalidRequest("WarmupTasks must be empty when (re-)joining.")
	case q.Topology == nil:
		return invalidRequest("Topology must be non-null when (re-)joining.")
	}
	return checkTopology(q.Topology)
}

func invalidRequest(text string) error { return errcode.New(errcode.InvalidRequest, "%s", text) }
