package txn

import (
	"testing"

	"kvorum/protocol/errors"
)

// TestMarkerErrorCodes checks which responses from a leader stop the retries of a marker.
func TestMarkerErrorCodes(t *testing.T) {
	for code, ended := range map[errors.Code]bool{
		errors.None:                 true,
		errors.UnsupportedVersion:   true,
		errors.InvalidProducerEpoch: true,
		// Either the coordinator or the leader is stale, so neither knows the outcome.
		errors.TransactionCoordinatorFenced: false,
		errors.NotLeaderOrFollower:          false,
		errors.NotEnoughReplicas:            false,
		errors.CoordinatorLoadInProgress:    false,
	} {
		if MarkerDone(code) != ended {
			t.Errorf("Ended(%v) = %t, want %t", code, MarkerDone(code), ended)
		}
	}
}
