package core

import (
	"testing"

	"kvorum/protocol/errors"
)

// TestOutcomeOf covers every error code that a controller returns for AlterPartition, and some that it does not.
func TestOutcomeOf(t *testing.T) {
	for code, want := range map[errors.Code]Outcome{
		errors.None:                    Accepted,
		errors.OperationNotAttempted:   Rejected,
		errors.IneligibleReplica:       Rejected,
		errors.UnknownTopicOrPartition: Superseded,
		errors.UnknownTopicID:          Superseded,
		errors.FencedLeaderEpoch:       Superseded,
		errors.InvalidUpdateVersion:    Superseded,
		errors.InvalidRequest:          Superseded,
		errors.NewLeaderElected:        Superseded,
		errors.NotController:           Failed,
		errors.RequestTimedOut:         Failed,
		errors.UnknownServerError:      Failed,
		errors.Code(32000):             Failed,
	} {
		if got := OutcomeOf(code); got != want {
			t.Errorf("%v: outcome %d, want %d", code, got, want)
		}
	}
}
