package internal_test

import (
	"testing"

	"kvorum/internal/problem"
)

func TestSlowFailureIsRecalledUntilItsCheckHasAResult(t *testing.T) {
	slow := []problem.Problem{{Kind: problem.BucketPrefixShared, Case: problem.SlowCheck, Summary: "shared"}}
	fast := []problem.Problem{{Kind: problem.BucketPrefixShared, Summary: "found at startup"}}
	var stored []problem.Problem
	for _, step := range []struct {
		name           string
		found          []problem.Problem
		rechecking     bool
		kept, recalled int
	}{
		{"a healthy node starts", nil, true, 0, 0},
		{"a fast check fails", fast, true, 0, 0},
		{"a slow check fails", slow, false, 1, 0},
		{"the node restarts", nil, true, 1, 1},
		{"the node restarts again before the check", nil, true, 1, 1},
		{"the check fails again", slow, true, 1, 0},
		{"the check passes", nil, false, 0, 0},
		{"the repaired node restarts", nil, true, 0, 0},
	} {
		keep, recalled := problem.Recall(stored, step.found, func(problem.Kind) bool { return step.rechecking })
		if stored = keep; len(keep) != step.kept || len(recalled) != step.recalled {
			t.Errorf("%s: kept %+v and recalled %+v", step.name, keep, recalled)
		}
	}
}
