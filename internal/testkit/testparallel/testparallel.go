// Package testparallel lets a package run more tests in parallel than the machine has cores.
package testparallel

import (
	"flag"
	"runtime"
	"strconv"

	"kvorum/internal/testkit/testtier"
)

// minimum is enough to keep two cores busy with tests that start in-process clusters. A higher number would only delay each cluster's heartbeats.
// With the race detector, a test needs more CPU time, and raceMinimum is enough.
const minimum, raceMinimum = 8, 4

// Raise raises the default of go test's -parallel flag, which is the number of cores and leaves a small machine idle if the tests mostly wait. An explicit
// -parallel flag still applies. Call Raise from TestMain, before the flags are parsed.
func Raise() {
	limit := minimum
	if testtier.Race {
		limit = raceMinimum
	}
	if err := flag.Set("test.parallel", strconv.Itoa(max(limit, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
}
