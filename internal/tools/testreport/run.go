package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is one line of `go test -json`, which `go doc cmd/test2json` describes.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// skip is a skipped test, with the last message that it logged.
type skip struct{ pkg, test, reason string }

// run collects the results of one go test command.
type run struct {
	out io.Writer
	// pending has the output of each test that has not passed or been skipped, by package and test. The package's own output has the empty name.
	pending        map[string]map[string][]string
	elapsed        map[string]float64 // seconds, by package
	skips          []skip
	passed, failed int
	broken         bool // whether a package failed, which it also does without a failed test if it does not compile or times out
}

func newRun(out io.Writer) *run {
	return &run{out: out, pending: map[string]map[string][]string{}, elapsed: map[string]float64{}}
}

// read consumes events, and prints the result of each package when it ends.
func (r *run) read(events io.Reader) error {
	for decoder := json.NewDecoder(events); ; {
		var e event
		switch err := decoder.Decode(&e); {
		case errors.Is(err, io.EOF):
			return r.printUnfinished()
		case err != nil:
			return fmt.Errorf("read the output of go test -json: %w", err)
		}
		r.apply(e)
	}
}

func (r *run) apply(e event) {
	tests := r.pending[e.Package]
	switch {
	case e.Action == "build-output":
		fmt.Fprint(r.out, e.Output)
	case e.Action == "start":
		r.pending[e.Package] = map[string][]string{}
	case e.Action == "output":
		if isBenchmarkResult(e.Output) {
			r.passed++ // A benchmark has no pass event.
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			tests[e.Test] = append(tests[e.Test], e.Output)
		}
	case e.Action != "pass" && e.Action != "fail" && e.Action != "skip":
	case e.Test == "":
		r.endPackage(e)
	case e.Action == "fail":
		r.failed++
	case e.Action == "skip":
		r.skips = append(r.skips, skip{e.Package, e.Test, lastMessage(tests[e.Test])})
		discard(tests, e.Test)
	default:
		r.passed++
		discard(tests, e.Test)
	}
}

// discard drops a test's output up to its result line. The go command attributes a later panic, such as a timeout, to the test that ended last, so the
// remaining lines become the package's own.
func discard(tests map[string][]string, name string) {
	if i := slices.IndexFunc(tests[name], func(line string) bool { return strings.Contains(line, ": "+name+" (") }); i >= 0 {
		tests[""] = append(tests[""], tests[name][i+1:]...)
	}
	delete(tests, name)
}

func isBenchmarkResult(line string) bool { return strings.Contains(line, " ns/op") }

// endPackage prints the last line of a package that passed, and the output of the failed and unfinished tests of one that failed.
func (r *run) endPackage(e event) {
	r.elapsed[e.Package] = e.Elapsed
	if own := r.pending[e.Package][""]; e.Action == "fail" {
		r.broken = true
		r.printPending(e.Package)
	} else if e.Action == "pass" && len(own) > 0 {
		fmt.Fprint(r.out, own[len(own)-1])
	}
	delete(r.pending, e.Package)
}

func (r *run) printPending(pkg string) {
	tests := r.pending[pkg]
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		if name != "" {
			fmt.Fprintf(r.out, "=== %s\n%s", name, strings.Join(withMessagesRepeated(tests[name]), ""))
		}
	}
	fmt.Fprint(r.out, strings.Join(tests[""], ""))
}

// printUnfinished prints the output of the packages that were still running when the go command was stopped.
func (r *run) printUnfinished() (err error) {
	for _, pkg := range slices.Sorted(maps.Keys(r.pending)) {
		r.printPending(pkg)
		err = errors.Join(err, fmt.Errorf("the tests of %s did not finish", pkg))
	}
	return err
}

// logLine matches the first line of a message that a test has logged.
var logLine = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

// withMessagesRepeated repeats the first line of the last messages from test files above the result line, if the output is long. The logs of a cluster
// otherwise push the cause of a failure out of any excerpt.
func withMessagesRepeated(output []string) []string {
	const long, repeated = 20, 8
	if len(output) < long {
		return output
	}
	messages := slices.DeleteFunc(slices.Clone(output), func(line string) bool { return !logLine.MatchString(line) || !strings.Contains(line, "_test.go:") })
	return slices.Insert(output, len(output)-1, messages[max(len(messages)-repeated, 0):]...)
}

func lastMessage(output []string) string {
	for _, line := range slices.Backward(output) {
		if match := logLine.FindStringSubmatch(line); match != nil {
			return match[1]
		}
	}
	return "no reason given"
}

// summarize lists the skipped tests by reason and package, and prints the totals. A skip is expected if its reason starts with one of the kinds and a colon.
func (r *run) summarize(kinds []string) (err error) {
	names := map[string][]string{}
	for _, s := range r.skips {
		heading := fmt.Sprintf("skipped (%s) in %s", s.reason, s.pkg)
		names[heading] = append(names[heading], s.test)
		if kind, _, _ := strings.Cut(s.reason, ":"); kind == "" || !slices.Contains(kinds, kind) {
			err = errors.Join(err, fmt.Errorf("%s in %s was skipped unexpectedly (%s): provide what it needs, or declare its tier", s.test, s.pkg, s.reason))
		}
	}
	for _, heading := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintf(r.out, "%s: %s\n", heading, strings.Join(names[heading], " "))
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, r.failed, len(r.skips))
	switch {
	case r.broken:
		return errors.Join(err, errors.New("some tests failed or did not compile"))
	case r.passed == 0:
		return errors.Join(err, errors.New("no test ran: check the names of the packages and tests"))
	}
	return err
}
