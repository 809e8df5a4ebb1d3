// Package testtier lets a test declare the tier that it belongs to. Each tier includes the tiers before it:
//
//	short      go test -short ./...
//	default    go test ./...
//	processes  go test -tags processes ./...
//	peers      KVORUM_PEERS=required go test -tags processes ./...    (.ci/full)
//	soak       KVORUM_SOAK=1, in addition                             (.ci/soak)
//
// A test that declares nothing is in the short tier, and therefore runs in every tier. A build tag selects the processes tier, so that the default tier does
// not link its suites. The functions of integration/kit declare the other tiers for their caller. internal/tools/testlist finds the declarations for the CI
// scripts. internal/tools/testreport recognizes a skip by the text before the colon in its message, and fails on a skip that the CI stage does not expect.
package testtier

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Default declares a test that the short tier skips, because it starts a process or changes the machine's networks or mounts.
func Default(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("default tier: run without -short")
	}
}

// Peers declares a test that downloads or runs programs other than this commit's kvorum. It runs if KVORUM_PEERS is "on" or "required".
func Peers(t testing.TB) {
	t.Helper()
	if !peersEnabled(t) {
		t.Skip("peers tier: set KVORUM_PEERS=on or KVORUM_PEERS=required")
	}
	Default(t)
}

// Needs ends the test if err reports that a prerequisite, such as a program or a privilege, is missing. The test fails if KVORUM_PEERS is "required",
// and is skipped otherwise.
func Needs(t testing.TB, prerequisite string, err error) {
	t.Helper()
	switch {
	case err == nil:
	case isSet("KVORUM_PEERS=required"):
		t.Fatalf("this test needs %s, and KVORUM_PEERS=required forbids skipping it: %v", prerequisite, err)
	default:
		t.Skipf("missing prerequisite: %s: %v", prerequisite, err)
	}
}

// WithoutRace skips the test, for the given reason, if the race detector is enabled.
func WithoutRace(t testing.TB, reason string) {
	t.Helper()
	if Race {
		t.Skip("race detector: " + reason)
	}
}

// Soak declares a test that is too slow to run for every change. It runs if KVORUM_SOAK or one of the given variables is set. Call Soak from the
// test function itself, so that .ci/soak finds the test.
func Soak(t testing.TB, variables ...string) {
	t.Helper()
	if !Soaking() && !slices.ContainsFunc(variables, isSet) {
		t.Skip("soak tier: set KVORUM_SOAK=1")
	}
	Default(t)
}

// Soaking reports whether the soak tier is enabled, for a test of an earlier tier that is more thorough in the soak tier. .ci/soak must name such a test.
func Soaking() bool { return isSet("KVORUM_SOAK") }

// Manual declares a test that no tier runs, such as a measurement or a demonstration. It runs if the environment has the setting, which is either
// NAME=VALUE, or NAME for any value but 0.
func Manual(t testing.TB, setting string) {
	t.Helper()
	if !isSet(setting) {
		t.Skip("manual test: set " + setting)
	}
}

// Sequential declares a test that has little concurrency and is slow with the race detector. Only .ci/full runs it with the race detector. Call Sequential
// from the test function itself, so that the script finds the test.
func Sequential(t testing.TB) {
	t.Helper()
	if Race {
		Soak(t)
	}
}

// peersEnabled reports whether the peers tier is enabled. An invalid value fails the test, which would otherwise be skipped unnoticed.
func peersEnabled(t testing.TB) bool {
	t.Helper()
	mode := os.Getenv("KVORUM_PEERS")
	if !slices.Contains([]string{"", "off", "on", "required"}, mode) {
		t.Fatalf("invalid KVORUM_PEERS=%s: must be on, required or off", mode)
	}
	return mode == "on" || mode == "required"
}

func isSet(setting string) bool {
	name, value, exact := strings.Cut(setting, "=")
	if exact {
		return os.Getenv(name) == value
	}
	return os.Getenv(name) != "" && os.Getenv(name) != "0"
}
