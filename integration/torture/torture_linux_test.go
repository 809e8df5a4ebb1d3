//go:build processes

package torture

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/process"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/steps"
	"kvorum/integration/torture/timeline"
	"kvorum/internal/testkit/testrepo"
	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testtier"
)

const (
	// jobVariable passes a job's file to the process that performs it.
	jobVariable = "KVORUM_TORTURE_JOB"
	planFile    = "plan.json"
	resultFile  = "result.json"
)

// job is one run of a plan.
type job struct {
	Plan             plan.Plan
	Binary, Previous string
	// Limit, if set, is the time after which no further round starts.
	Limit time.Duration
	Dir   string
}

type result struct {
	Violations []timeline.Violation
	Performed  map[string]int // by kind of step
	Took       time.Duration
}

// omitted returns the kinds of steps about which the run proves nothing.
func (r result) omitted() (names []string) {
	for _, k := range steps.Kinds() {
		if r.Performed[k.Name] == 0 {
			names = append(names, k.Name)
		}
	}
	return names
}

// TestTorture runs a stored plan, or the plan of a seed for a given time. It needs the machine to itself, so it has its own stage in .ci/run.
func TestTorture(t *testing.T) {
	testtier.Soak(t, "KVORUM_TORTURE_PLAN", "KVORUM_TORTURE_TIME")
	testtier.Peers(t)
	if path := os.Getenv(jobVariable); path != "" {
		readJSON[job](t, path).perform(t)
		return
	}
	testtier.Needs(t, "root and unshare, to create namespaces", exec.Command(site.Isolation[0], append(site.Isolation[1:], "true")...).Run())
	j := jobFromEnvironment(t)
	found, dir := j.run(t)
	t.Logf("seed %d ran for %v, and performed these steps: %v", j.Plan.Seed, found.Took.Round(time.Second), found.Performed)
	t.Logf("it did not perform these steps: %s", strings.Join(found.omitted(), ", "))
	for _, v := range found.Violations {
		t.Error(v)
	}
	if !t.Failed() {
		return
	}
	t.Logf("%s has the timeline and the logs. To repeat the run, add PLAN=%s to the same command.", dir, filepath.Join(dir, planFile))
	if os.Getenv("KVORUM_TORTURE_SHRINK") != "" && len(found.Violations) > 0 {
		t.Logf("the smallest run that fails in the same way is in %s", cmp.Or(j.shrink(t, found.Violations[0]), dir))
	}
}

// jobFromEnvironment reads the plan first, so that a mistake in it does not wait for a build.
func jobFromEnvironment(t *testing.T) job {
	j := job{Binary: os.Getenv("KVORUM_TORTURE_BINARY"), Previous: os.Getenv("KVORUM_TORTURE_PREVIOUS")}
	j.Plan, j.Limit = planFromEnvironment(t)
	if j.Binary == "" {
		j.Binary, j.Previous = cluster.PlantedBinary(t), cluster.ReleaseBinary(t, cluster.LastRelease)
	}
	for _, binary := range []string{j.Binary, cmp.Or(j.Previous, j.Binary)} {
		if err := exec.Command(binary, "version").Run(); err != nil {
			t.Fatalf("cannot run the kvorum binary %s: %v", binary, err)
		}
	}
	return j
}

func planFromEnvironment(t *testing.T) (_ plan.Plan, limit time.Duration) {
	if path := os.Getenv("KVORUM_TORTURE_PLAN"); path != "" {
		return readJSON[plan.Plan](t, path), 0
	}
	text := cmp.Or(os.Getenv("KVORUM_TORTURE_TIME"), "3m")
	limit, err := time.ParseDuration(text)
	if err != nil || limit <= 0 {
		t.Fatalf("invalid time %q: use a duration such as 20m", text)
	}
	seed, _ := testseeds.Range(t, 1)
	return plan.Generate(seed, 2*limit, selectedKinds(t)), limit // Rounds can be quicker than the generator expects.
}

func selectedKinds(t *testing.T) []plan.Kind {
	all, names := steps.Kinds(), os.Getenv("KVORUM_TORTURE_STEPS")
	if names == "" {
		return all
	}
	var selected []plan.Kind
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(all, func(k plan.Kind) bool { return k.Name == name })
		if i < 0 {
			t.Fatalf("unknown step %q; docs/internals/torture.md lists the steps", name)
		}
		selected = append(selected, all[i])
	}
	return selected
}

// run performs the job in a child process, and returns the directory of its files.
func (j job) run(t *testing.T) (result, string) {
	base := cmp.Or(os.Getenv("KVORUM_LOGS"), testrepo.Path(".cache", "torture"))
	j.Dir = filepath.Join(base, fmt.Sprintf("seed-%d-%s", j.Plan.Seed, time.Now().Format("20060102-150405")))
	if err := errors.Join(os.MkdirAll(base, 0o755), os.Mkdir(j.Dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	writeJSON(t, filepath.Join(j.Dir, planFile), j.Plan)
	t.Logf("follow the run in %s", filepath.Join(j.Dir, "timeline.txt"))
	if !t.Run("harness", j.spawn) {
		t.FailNow()
	}
	return readJSON[result](t, filepath.Join(j.Dir, resultFile)), j.Dir
}

// spawn fails only if the harness itself fails. Violations are in the result.
func (j job) spawn(t *testing.T) {
	jobFile := filepath.Join(t.TempDir(), "job.json")
	writeJSON(t, jobFile, j)
	interrupted, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	child := process.Start(t, process.Spec{
		Name: "the harness", Path: site.Isolation[0], Args: append(site.Isolation[1:], os.Args[0], "-test.run=^TestTorture$", "-test.v"),
		Env: []string{jobVariable + "=" + jobFile, "KVORUM_PEERS=required", "TMPDIR=" + t.TempDir()}, Log: filepath.Join(j.Dir, "harness.log"),
	})
	select {
	case <-child.Done():
	case <-interrupted.Done():
		child.Signal(syscall.SIGTERM)
		<-child.Done()
		t.Fatal("the run was interrupted") // The cleanup removes the disk images.
	}
	if err := child.Err(); err != nil {
		t.Errorf("%v; see %s", err, filepath.Join(j.Dir, "harness.log"))
	}
}

// shrink returns the directory of the smallest run that fails the same check, if there is one.
func (j job) shrink(t *testing.T, first timeline.Violation) (smallest string) {
	j.Limit, j.Plan.Rounds = 0, j.Plan.Rounds[:first.Round]
	plan.Shrink(j.Plan, func(candidate plan.Plan) bool {
		j.Plan = candidate
		found, dir := j.run(t)
		fails := slices.ContainsFunc(found.Violations, func(v timeline.Violation) bool { return v.Check == first.Check })
		if t.Logf("fails in the same way: %t", fails); fails {
			smallest, dir = dir, smallest
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
		return fails
	})
	return smallest
}

func readJSON[T any](t *testing.T, path string) (value T) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &value)
	}
	if err != nil {
		t.Fatalf("read %s: %v", path, err)
	}
	return value
}

func writeJSON(t *testing.T, path string, value any) {
	t.Helper()
	text, err := json.MarshalIndent(value, "", "  ")
	if err == nil {
		err = os.WriteFile(path, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatalf("write %s: %v", path, err)
	}
}
