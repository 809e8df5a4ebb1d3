// Command testreport reads the output of `go test -json`, and prints what `go test` prints without that flag. It then lists every skipped test. It fails if a
// test failed, if nothing ran, or if a test was skipped for a reason that -skips does not name.
//
// Usage:
//
//	go test -json -debug-actiongraph=GRAPH ./... | testreport -skips 'soak tier,manual test' -graph GRAPH -times FILE
//
// With -times, it appends a line for each package to FILE, with the seconds spent compiling, linking and running its tests, and its import path.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	skips := flag.String("skips", "", "the expected kinds of skips, separated by commas; package testtier defines them")
	graph := flag.String("graph", "", "the `file` to which the go command writes its action graph")
	times := flag.String("times", "", "the `file` to append each package's times to; needs -graph")
	flag.Parse()
	r := newRun(os.Stdout)
	err := errors.Join(r.read(os.Stdin), r.summarize(strings.Split(*skips, ",")))
	if *times != "" {
		err = errors.Join(err, appendTimes(*times, *graph, r.elapsed))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
