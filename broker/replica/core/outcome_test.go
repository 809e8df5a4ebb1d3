package core

import (
	"testing"

	"kvorum/protocol/errcode"
)

// TestOutcomeOf covers every error code that a controller returns for AlterPartition, and some that it does not.
func TestOutcomeOf(t *testing.T) {
	for code, want := range map[errcode.Code]Outcome{
		errcode.None:                    Accepted,
		errcode.OperationNotAttempted:   Rejected,
		errcode.IneligibleReplica:       Rejected,
		errcode.UnknownTopicOrPartition: Superseded,
		errcode.UnknownTopicID:          Superseded,
		errcode.FencedLeaderEpoch:       Superseded,
		errcode.InvalidUpdateVersion:    Superseded,
		errcode.InvalidRequest:          Superseded,
		errcode.NewLeaderElected:        Superseded,
		errcode.NotController:           Failed,
		errcode.RequestTimedOut:         Failed,
		errcode.UnknownServerError:      Failed,
		errcode.Code(32000):             Failed,
	} {
		if got := OutcomeOf(code); got != want {
			t.Errorf("%v: outcome %d, want %d", code, got, want)
		}
	}
}
