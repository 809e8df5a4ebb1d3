//go:build planted

package core

import (
	"testing"

	"kvorum/internal/planted"
)

// TestPlantedBugs disables rules of the replicated log and of hang detection, and checks that the simulations notice.
func TestPlantedBugs(t *testing.T) {
	defer planted.Set(planted.None)
	for _, bug := range []planted.Bug{planted.StaleControllerCommits, planted.AnyTermClaims} {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			findFault(t, nil)
		})
	}
	for _, bug := range planted.HangBugs {
		t.Run(bug.String(), func(t *testing.T) {
			planted.Set(bug)
			problem, _ := findHang(t, 60)
			if problem == "" {
				t.Fatal("60 seeds of the model did not find the bug")
			}
			t.Log(problem)
		})
	}
}
