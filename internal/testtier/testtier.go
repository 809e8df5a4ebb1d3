// Package testtier lets a test declare the tier that it belongs to. Each tier includes the tiers before it:
//
//	short    go test -short ./...
//	default  go test ./...
//	peers    KVORUM_PEERS=required go test ./...    (.ci/run)
//	soak     KVORUM_SOAK=1, in addition             (.ci/soak)
//
// A test that declares nothing is in the short tier, and therefore runs in every tier. The functions of integration/kit that start a process declare
// the tier for their caller. The command in the list directory finds the declarations for the CI scripts.
package testtier

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Default declares a test that runs a cluster as separate processes, kills processes, or changes the machine's networks or mounts.
// The short tier skips it.
func Default(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("default tier: run without -short")
	}
}

// Peers declares a test that downloads or runs programs other than this commit's kvorum. It runs if KVORUM_PEERS is "on" or "required".
func Peers(t testing.TB) {
	t.Helper()
	switch mode := os.Getenv("KVORUM_PEERS"); mode {
	case "on", "required":
		Default(t)
	case "", "off":
		t.Skip("peers tier: set KVORUM_PEERS=on or KVORUM_PEERS=required")
	default:
		t.Fatalf("invalid KVORUM_PEERS=%s: must be on, required or off", mode)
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
// NAME=VALUE, or NAME for any value.
func Manual(t testing.TB, setting string) {
	t.Helper()
	if !isSet(setting) {
		t.Skip("manual test: set " + setting)
	}
}

// Sequential declares a test that runs on one goroutine and is slow with the race detector. Only the soak tier runs it with the race detector. Call
// Sequential from the test function itself, so that .ci/soak finds the test.
func Sequential(t testing.TB) {
	t.Helper()
	if Race {
		Soak(t)
	}
}

func isSet(setting string) bool {
	name, value, exact := strings.Cut(setting, "=")
	if exact {
		return os.Getenv(name) == value
	}
	return os.Getenv(name) != ""
}
