package core

import (
	"testing"

	"kvorum/protocol/errcode"
)

// TestMarkerErrorCodes checks which responses from a leader stop the retries of a marker.
func TestMarkerErrorCodes(t *testing.T) {
	for code, ended := range map[errcode.Code]bool{
		errcode.None:                 true,
		errcode.UnsupportedVersion:   true,
		errcode.InvalidProducerEpoch: true,
		// Either the coordinator or the leader is stale, so neither knows the outcome.
		errcode.TransactionCoordinatorFenced: false,
		errcode.NotLeaderOrFollower:          false,
		errcode.NotEnoughReplicas:            false,
		errcode.CoordinatorLoadInProgress:    false,
	} {
		if MarkerDone(code) != ended {
			t.Errorf("Ended(%v) = %t, want %t", code, MarkerDone(code), ended)
		}
	}
}
