// Command testlist prints the tests or packages that a CI stage runs, so that the scripts in .ci keep no lists of their own. It reads the declarations
// in the source of the main module, and fails if a test could escape every tier.
//
// Usage, in the repository's root:
//
//	go run ./internal/tools/testlist KIND
//
// These kinds print one package per line:
//
//	race        packages outside integration that can run goroutines
//	benchmark   packages outside integration with benchmarks
//	fuzz        packages with fuzz targets
//	processes   packages with tests that need the processes build tag
//
// These kinds print a package and a function per line:
//
//	gate        tests whose comment has the directive //kvorum:gate
//	planted     tests that need the planted build tag
//	soak        tests that call testtier.Soak
//	sequential  tests that call testtier.Sequential
//	manual      functions that call testtier.Manual
package main

import (
	"fmt"
	"os"
)

func main() {
	found, err := scan(os.DirFS("."))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if len(os.Args) != 2 || len(found[os.Args[1]]) == 0 {
		fmt.Fprintf(os.Stderr, "no tests of kind %q: specify race, benchmark, fuzz, processes, gate, planted, soak, sequential or manual\n", os.Args[1:])
		os.Exit(2)
	}
	for _, line := range found[os.Args[1]] {
		fmt.Println(line)
	}
}
