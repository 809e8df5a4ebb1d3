//go:build processes

package upstream

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// minPassed is the number of cases that must pass in a complete run. It detects a change that makes the runner overlook tests.
const minPassed = 480

// TestApacheKafka runs all of Apache Kafka's published @ClusterTest methods, as subtests named CLASS/METHOD.
func TestApacheKafka(t *testing.T) {
	testtier.Soak(t)
	s := newApacheSuite(t, cluster.EnvInt(t, "KVORUM_PARALLEL", 4))
	s.attempts = cluster.EnvInt(t, "KVORUM_ATTEMPTS", 1)
	s.run(t, slices.Sorted(maps.Keys(s.selectors)))
	if s.methods == len(s.selectors) && s.passed < minPassed {
		t.Errorf("%d cases passed, want at least %d", s.passed, minPassed)
	}
}

// TestApacheKafkaSample runs the methods in testdata/apache-kafka-sample.txt.
func TestApacheKafkaSample(t *testing.T) {
	text, err := os.ReadFile("testdata/apache-kafka-sample.txt")
	if err != nil {
		t.Fatal(err)
	}
	newApacheSuite(t, 2).run(t, strings.Fields(string(text)))
}

// caseResult is the result of a test method on one cluster configuration. Failure is empty if the case passed.
type caseResult struct{ Name, Failure string }

// apacheSuite distributes test methods among runners and counts the results.
type apacheSuite struct {
	runners    []*runner
	selectors  map[string]string // JUnit selectors by CLASS/METHOD
	exceptions exceptionList
	attempts   int

	mu                                     sync.Mutex
	methods, repeated                      int // numbers of methods
	passed, internals, differences, failed int // numbers of cases
}

func newApacheSuite(t *testing.T, jvms int) *apacheSuite {
	t.Helper()
	s, options := &apacheSuite{selectors: map[string]string{}, attempts: 1}, compileAdapter(t)
	for range jvms {
		s.runners = append(s.runners, newRunner(t, options))
	}
	var selectors []string
	if err := s.runners[0].call("list", &selectors); err != nil || len(selectors) == 0 {
		t.Fatalf("found no test methods (%v): see %s", err, s.runners[0].saveLog(t))
	}
	for _, selector := range selectors {
		qualified, _, _ := strings.Cut(selector, "(")
		name := strings.NewReplacer("#", "/", "$", ".").Replace(qualified[strings.LastIndex(qualified, ".")+1:])
		if other, ok := s.selectors[name]; ok {
			t.Fatalf("%s and %s have the same short name", selector, other)
		}
		s.selectors[name] = selector
	}
	if !againstApache {
		s.exceptions = readExceptions(t)
	}
	for name := range s.exceptions {
		if s.selectors[name] == "" && s.selectors[path.Dir(name)] == "" {
			t.Errorf("%s lists %s, which does not exist", exceptionsFile, name)
		}
	}
	return s
}

func (s *apacheSuite) run(t *testing.T, methods []string) {
	queue := make(chan string)
	var workers sync.WaitGroup
	for _, r := range s.runners {
		workers.Go(func() {
			for method := range queue {
				t.Run(method, func(t *testing.T) { s.runMethod(t, r, method) })
			}
		})
	}
	for _, method := range methods {
		queue <- method
	}
	close(queue)
	workers.Wait()
	t.Logf("%d cases passed, %d need JVM internals, %d are documented differences, %d failed; %d of %d methods were repeated",
		s.passed, s.internals, s.differences, s.failed, s.repeated, s.methods)
}

func (s *apacheSuite) runMethod(t *testing.T, r *runner, method string) {
	if s.selectors[method] == "" {
		t.Fatal("Apache Kafka has no such test")
	}
	for attempt := 1; ; attempt++ {
		var results []caseResult
		if err := r.call(s.selectors[method], &results); err != nil || len(results) == 0 {
			results = []caseResult{{Name: "setup", Failure: fmt.Sprintf("no results: %v", err)}}
		}
		var err error
		for _, result := range results {
			err = errors.Join(err, s.exceptions.check(method, result))
		}
		if err != nil {
			t.Logf("attempt %d: %v\nThe output of the test and the nodes is in %s", attempt, err, r.saveLog(t))
			r.stop() // A failed test can leave clients and static state behind.
			if attempt < s.attempts {
				continue
			}
			t.Fail()
		}
		s.count(method, results, attempt)
		return
	}
}

func (s *apacheSuite) count(method string, results []caseResult, attempts int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.methods++
	if attempts > 1 {
		s.repeated++
	}
	for _, result := range results {
		switch {
		case s.exceptions.check(method, result) != nil:
			s.failed++
		case result.Failure == "":
			s.passed++
		case s.exceptions.find(method, result).Internals != "":
			s.internals++
		default:
			s.differences++
		}
	}
}
