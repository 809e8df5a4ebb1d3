package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const sample = `package sample

import (
	"os"
	"testing"
)

func TestPass(t *testing.T)    { t.Log("quiet") }
func TestSoak(t *testing.T)    { t.Log("earlier message"); t.Skip("soak tier: later") }
func TestNested(t *testing.T)  { t.Run("root", func(t *testing.T) { t.Skip("missing prerequisite: root") }) }
func TestSilent(t *testing.T)  { t.SkipNow() }
func TestFail(t *testing.T)    { t.Error("loud") }
func TestExit(t *testing.T)    { t.Log("last words"); os.Exit(3) }
func TestLong(t *testing.T)    { t.Error("cause"); for i := 0; i < 200; i++ { println("noise") } }
func BenchmarkOne(*testing.B) {}

var ended = make(chan bool)

func TestEnd(t *testing.T)  { t.Parallel(); t.Cleanup(func() { close(ended) }) }
func TestHang(t *testing.T) { t.Parallel(); <-ended; select {} }
`

// TestReportsRealRuns uses the go command itself, so that it detects a change in the format of the events or of the action graph.
func TestReportsRealRuns(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"go.mod": "module sample\n", "sample_test.go": sample} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	graph, times := filepath.Join(dir, "graph"), filepath.Join(dir, "times")
	for _, c := range []struct{ flags, printed, problem string }{
		{"-run=Pass|Soak", "skipped (soak tier: later) in sample: TestSoak\n1 passed, 0 failed, 1 skipped\n", ""},
		{"-run=Nested|Silent", "skipped (no reason given) in sample: TestSilent\n", "TestNested/root in sample was skipped unexpectedly"},
		{"-run=Pass|Fail|Exit", "loud", "some tests failed"},
		{"-run=Long", "cause\n--- FAIL: TestLong", "some tests failed"},
		{"-run=Pass|Exit", "last words", "some tests failed"},
		{"-run=End|Hang -parallel=2 -timeout=200ms", "panic: test timed out", "some tests failed"},
		{"-run=Soak", "0 passed", "no test ran"},
		{"-run=None -bench=. -benchtime=1x", "1 passed", ""},
	} {
		cmd := exec.CommandContext(t.Context(), "go", append([]string{"test", "-json", "-vet=off", "-debug-actiongraph=" + graph}, strings.Fields(c.flags)...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
		events, _ := cmd.Output() // Some of these runs are meant to fail.
		var out strings.Builder
		r := newRun(&out)
		err := errors.Join(r.read(strings.NewReader(string(events))), r.summarize([]string{"soak tier"}))
		if (err == nil) != (c.problem == "") || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%s: got the error %v, want %q", c.flags, err, c.problem)
		}
		if !strings.Contains(out.String(), c.printed) || strings.Contains(out.String(), "quiet") {
			t.Errorf("%s: the output should contain %q, and no log of a test that passed:\n%s", c.flags, c.printed, &out)
		}
		if err := appendTimes(times, graph, r.elapsed); err != nil {
			t.Fatal(err)
		}
	}
	lines, err := os.ReadFile(times)
	if err != nil {
		t.Fatal(err)
	}
	var compile, link, ran float64
	if _, err := fmt.Sscanf(string(lines), "%f\t%f\t%f\tsample\n", &compile, &link, &ran); err != nil || link == 0 {
		t.Errorf("the times should start with a line that has a link time: %v\n%s", err, lines)
	}
}

func TestInterruptedRunFails(t *testing.T) {
	var out strings.Builder
	err := newRun(&out).read(strings.NewReader(`{"Action":"start","Package":"p"} {"Action":"output","Package":"p","Test":"TestHang","Output":"waiting\n"}`))
	if err == nil || out.String() != "=== TestHang\nwaiting\n" {
		t.Errorf("got the error %v and the output %q", err, &out)
	}
}
