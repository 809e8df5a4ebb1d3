//go:build processes

package upstream

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// update makes the test run the suites against Apache Kafka and record which tests pass.
var update = flag.Bool("update", false, "run the suites against Apache Kafka and record which tests pass")

const (
	// timeout limits one suite, and testTimeout limits one of its tests.
	timeout     = 20 * time.Minute
	testTimeout = 4 * time.Minute
	// attempts is the maximum number of runs of a test that is expected to pass. The upstream tests have deadlines of a few seconds, which a busy
	// machine can miss and which kvorum cannot change.
	attempts = 5
)

// suite is the test suite of one client module.
type suite struct {
	name, module, dir string // dir is the package directory, relative to the module
	env               []string
	// only matches the tests to run; "" means all. skip matches the tests to exclude: tests that do not use a broker, and tests of KIP-932.
	only, skip string
	// omit matches the module's files that its tests do not need, and files holds files to add.
	omit  string
	files map[string]string
	// replaced maps text in the module's sources to its replacement. In a replacement, NODE stands for the node's address.
	replaced   map[string]string
	properties map[string]string
	// list is the base name of the lists in testdata, if it differs from the suite's name.
	list string
	// brokers is the number of brokers and also of controllers. Zero means a single combined node.
	brokers int
}

var suites = []suite{
	{
		name: "kgo", module: "github.com/twmb/franz-go", dir: "pkg/kgo",
		env:  []string{"KGO_TEST_RF=1", "KGO_TEST_RECORDS=12000"},
		skip: "Share",
	},
	{
		// The module's other integration tests start containers.
		name: "confluent-kafka-go", module: "github.com/confluentinc/confluent-kafka-go/v2@v2.14.1", dir: "kafka",
		only: "^TestTransactional(Producer|SendOffsets)$", skip: "^$",
		omit:  `^/(schemaregistry|kafka/integration_test\.go)|_(darwin|musl|windows)[_.]`,
		files: map[string]string{"kafka/testconf.json": `{"Brokers": "NODE"}`},
		// Flush(-1) does not wait, so the test would pass only if the broker were slower than linger.ms.
		replaced: map[string]string{"Flush(-1)": "Flush(60000)"},
	},
	{
		name: "kafka-go", module: "github.com/segmentio/kafka-go", dir: ".",
		replaced:   map[string]string{"localhost:9092": "NODE", "127.0.0.1:9092": "NODE", `TCP("localhost")`: `TCP("NODE")`},
		env:        []string{"KAFKA_VERSION=3.9.0"},
		skip:       "SASL|Scram",
		properties: map[string]string{"auto.create.topics.enable": "true", "delete.topic.enable": "true"},
	},
}

// replicated runs only with KVORUM_SUITES=replicated, because it takes several minutes longer than the single-node suite, which runs first.
var replicated = suite{
	name: "kgo-replicated", list: "kgo", module: "github.com/twmb/franz-go", dir: "pkg/kgo", brokers: 3,
	env:  []string{"KGO_TEST_RF=3", "KGO_TEST_RECORDS=12000"},
	skip: "Share",
}

// TestReplicated runs franz-go's suite against three brokers with replication factor 3.
func TestReplicated(t *testing.T) {
	testtier.Manual(t, "KVORUM_SUITES=replicated")
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s := &replicated
	seeds := cluster.StartSeparate(ctx, t, cluster.Options{Size: s.brokers}, s.brokers, s.properties).Bootstrap()
	s.compare(t, s.run(ctx, t, strings.Join(seeds, ",")))
}

// TestSuites runs each suite against kvorum or, with -update, against Apache Kafka. The suites run in parallel because their tests mostly wait.
func TestSuites(t *testing.T) {
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			testtier.Peers(t)
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if *update {
				kit := peer.Require(t, peer.V44)
				node := cluster.FormatSingleApache(ctx, t, kit, kit.StartDriver(t), s.properties)
				node.StartReady(ctx, t)
				s.record(t, s.run(ctx, t, node.Bootstrap))
				return
			}
			node := cluster.FormatSingleKvorum(ctx, t, s.properties)
			node.StartReady(ctx, t)
			s.compare(t, s.run(ctx, t, node.Bootstrap))
		})
	}
}

// outcome is the result and output of one test in a suite.
type outcome struct {
	action string // pass, fail or skip
	output string // output of the whole top-level test
}

// run compiles the suite's tests from a copy of the module and runs them one at a time, because a test that panics ends its process.
func (s *suite) run(ctx context.Context, t *testing.T, bootstrap string) map[string]*outcome {
	t.Helper()
	dir := filepath.Join(s.copy(t, bootstrap), s.dir)
	binary := filepath.Join(dir, "suite.test")
	s.command(ctx, t, dir, "go", "test", "-c", "-o", binary, ".")
	list := s.command(ctx, t, dir, binary, "-test.list", cmp.Or(s.only, "^Test"))
	outcomes, skip, passes := map[string]*outcome{}, regexp.MustCompile(s.skip), s.passes(t)
	for _, name := range strings.Fields(string(list)) {
		if skip.MatchString(name) {
			continue
		}
		for attempt := 1; ; attempt++ {
			s.one(ctx, t, binary, bootstrap, name, outcomes)
			missed := missing(name, passes, outcomes)
			if missed == "" || attempt == attempts {
				break
			}
			t.Logf("%s, attempt %d:\n%s", missed, attempt, outcomes[name].output)
		}
	}
	// Drop subtests that skip matches by their full name, and subtests with the node's address in their name, which changes in every run.
	maps.DeleteFunc(outcomes, func(name string, _ *outcome) bool { return skip.MatchString(name) || strings.Contains(name, bootstrap) })
	return outcomes
}

// missing returns the first of a test and its subtests that is expected to pass but did not, or "" if all passed. A subtest has no outcome at all if
// a sibling panics.
func missing(name string, passes map[string]bool, outcomes map[string]*outcome) string {
	for _, wanted := range slices.Sorted(maps.Keys(passes)) {
		if top, _, _ := strings.Cut(wanted, "/"); top != name {
			continue
		}
		if o := outcomes[wanted]; o == nil || o.action != "pass" {
			return wanted
		}
	}
	return ""
}

// one runs a single test and adds its results to outcomes.
func (s *suite) one(ctx context.Context, t *testing.T, binary, bootstrap, name string, outcomes map[string]*outcome) {
	t.Helper()
	cmd := exec.CommandContext(ctx, binary, "-test.v=test2json", "-test.timeout", testTimeout.String(), "-test.run", "^"+name+"$",
		"-test.skip", s.skip)
	cmd.Dir, cmd.Env = filepath.Dir(binary), s.environment(bootstrap)
	out, _ := cmd.CombinedOutput() // the result is parsed from the output
	collect(name, string(out), outcomes)
}

// passes returns the tests that are expected to pass.
func (s *suite) passes(t *testing.T) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(s.file())
	if err != nil {
		t.Fatal(err)
	}
	exceptions, all := s.exceptions(t), map[string]bool{}
	for _, name := range strings.Fields(string(text)) {
		if _, excepted := exceptions[name]; !excepted {
			all[name] = true
		}
	}
	return all
}

func (s *suite) environment(bootstrap string) []string {
	return append(os.Environ(), append(s.env, "KGO_SEEDS="+bootstrap, "GOFLAGS=-mod=mod")...)
}

func (s *suite) command(ctx context.Context, t *testing.T, dir, name string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, s.environment("")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return out
}

// resultLine matches the lines that report a test's result, which -test.v=test2json marks.
var resultLine = regexp.MustCompile(`\x16 *--- (PASS|FAIL|SKIP): (\S+) \(`)

// collect parses the output of one test run into outcomes. A test that panicked or timed out has no result line, and counts as failed.
func collect(name, printed string, outcomes map[string]*outcome) {
	head := printed[:min(len(printed), 8<<10)] // the start of the output shows the cause
	outcomes[name] = &outcome{action: "fail", output: head}
	for _, m := range resultLine.FindAllStringSubmatch(printed, -1) {
		outcomes[m[2]] = &outcome{action: strings.ToLower(m[1]), output: head}
	}
}

// copy copies the module's sources and applies the suite's replacements.
func (s *suite) copy(t *testing.T, bootstrap string) string {
	t.Helper()
	from, to, omitted := s.source(t), t.TempDir(), regexp.MustCompile(cmp.Or(s.omit, "^$"))
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		below := strings.TrimPrefix(path, from)
		name := filepath.Join(to, below)
		switch {
		case d.IsDir():
			return os.MkdirAll(name, 0o755)
		case omitted.MatchString(below):
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if strings.HasSuffix(path, ".go") {
			text = s.replace(text, bootstrap)
		}
		return os.WriteFile(name, text, 0o644)
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range s.files {
		if err := os.WriteFile(filepath.Join(to, name), []byte(strings.ReplaceAll(text, "NODE", bootstrap)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return to
}

// source returns the directory of the module's sources. If kvorum does not otherwise depend on the module, the suite specifies the version.
func (s *suite) source(t *testing.T) string {
	t.Helper()
	var module struct{ Dir, Error string }
	out, err := exec.Command("go", "mod", "download", "-json", s.module).Output()
	if err := errors.Join(err, json.Unmarshal(out, &module)); err != nil {
		t.Fatalf("fetch %s: %v %s", s.module, err, module.Error)
	}
	return module.Dir
}

// replace applies the suite's replacements to one source file.
func (s *suite) replace(text []byte, bootstrap string) []byte {
	for from, to := range s.replaced {
		text = bytes.ReplaceAll(text, []byte(from), []byte(strings.ReplaceAll(to, "NODE", bootstrap)))
	}
	return text
}

func (s *suite) file() string { return filepath.Join("testdata", cmp.Or(s.list, s.name)+".txt") }

// record writes the names of the tests that pass.
func (s *suite) record(t *testing.T, outcomes map[string]*outcome) {
	t.Helper()
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(outcomes)) {
		if o := outcomes[name]; o.action == "pass" {
			fmt.Fprintln(&text, name)
		} else {
			t.Logf("not recorded: %s: %s\n%s", o.action, name, o.output)
		}
	}
	if err := os.WriteFile(s.file(), []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// compare reports an error for each recorded test that did not pass and is not an exception. It also reports each exception that passes, because the
// exception is then obsolete.
func (s *suite) compare(t *testing.T, outcomes map[string]*outcome) {
	t.Helper()
	text, err := os.ReadFile(s.file())
	if err != nil {
		t.Fatal(err)
	}
	exceptions, passed := s.exceptions(t), 0
	for _, name := range strings.Fields(string(text)) {
		o := outcomes[name]
		if o == nil {
			o = &outcome{action: "did not run"}
		}
		reason, excepted := exceptions[name]
		switch {
		case o.action == "pass" && !excepted:
			passed++
		case o.action == "pass":
			t.Errorf("%s passes, but is listed as an exception: %s", name, reason)
		case !excepted:
			t.Errorf("%s passes against Apache Kafka, but its result here is: %s\n%s", name, o.action, o.output)
		}
	}
	t.Logf("%d tests passed, %d are exceptions", passed, len(exceptions))
}

// exceptions reads testdata/NAME.exceptions. Each line has a test name, a space and the reason.
func (s *suite) exceptions(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	text, err := os.ReadFile(filepath.Join("testdata", cmp.Or(s.list, s.name)+".exceptions"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		name, reason, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok {
			t.Fatalf("exception without a reason: %q", line)
		}
		out[name] = reason
	}
	return out
}
