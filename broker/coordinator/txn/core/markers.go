package core

import (
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/protocol/errcode"
)

// NeedsMarker reports whether a partition of an ended transaction needs the marker, given its leader. A deleted partition does not. A partition
// without a leader does, however long it stays offline. Apache Kafka drops the marker in that case (KAFKA-20734).
func NeedsMarker(leader kafka.BrokerID, exists bool) bool {
	return exists && !(leader == kafka.NoLeader && planted.Is(planted.ForgetLeaderless))
}

// MarkerDone reports whether the error code from a partition's leader means that the marker need not be sent again.
//
// A marker that is rejected because the leader has seen a later coordinator epoch does not count as written. Either this coordinator has been
// replaced, or it will learn that the leader has been. If it continued, it could record the transaction as complete in its own log. That record would
// take effect if it were elected again, while the other coordinator's marker could be lost with the leader's log.
func MarkerDone(code errcode.Code) bool {
	switch code {
	case errcode.None, errcode.UnsupportedForMessageFormat, errcode.UnsupportedVersion, // the partition cannot contain transactional records
		errcode.InvalidProducerEpoch: // the partition has seen a later producer epoch
		return true
	case errcode.NotCoordinator, errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable: // from a group coordinator
		return planted.Is(planted.ForgetGroups)
	}
	return false
}
