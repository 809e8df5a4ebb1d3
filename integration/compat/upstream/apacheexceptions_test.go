//go:build processes

package upstream

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/internal/testkit/testrepo"
)

const exceptionsFile = "testdata/apache-kafka-exceptions.yaml"

// exception is one reason why cases of Apache Kafka's suite cannot pass. The header of exceptionsFile describes the fields.
type exception struct {
	Internals  string
	Difference string
	Documented string
	Failure    *regexp.Regexp
	Sometimes  bool
	Cases      []string
}

// exceptionList holds the exceptions by CLASS/METHOD or CLASS/METHOD/CASE.
type exceptionList map[string]*exception

func readExceptions(t *testing.T) exceptionList {
	t.Helper()
	text, err := os.ReadFile(exceptionsFile)
	if err != nil {
		t.Fatal(err)
	}
	var exceptions []*exception
	if err := yaml.Unmarshal(text, &exceptions); err != nil {
		t.Fatalf("%s: %v", exceptionsFile, err)
	}
	list := exceptionList{}
	for _, e := range exceptions {
		if (e.Internals == "") == (e.Difference == "") || e.Failure == nil {
			t.Fatalf("%s: the entry for %v needs a failure pattern and exactly one of internals and difference", exceptionsFile, e.Cases)
		}
		for _, name := range e.Cases {
			if list[name] != nil {
				t.Fatalf("%s lists %s twice", exceptionsFile, name)
			}
			list[name] = e
		}
	}
	return list
}

func (l exceptionList) find(method string, result caseResult) *exception {
	return cmp.Or(l[method+"/"+result.Name], l[method])
}

// frameworkFrame matches the lines of a stack trace that do not help to locate a failure.
var frameworkFrame = regexp.MustCompile(`(?m)^\s+at (java\.base/|org\.junit\.|org\.mockito\.|scala\.).*\n`)

// check returns an error unless the case passed and is not listed, or failed in the listed way.
func (l exceptionList) check(method string, result caseResult) error {
	e, trace := l.find(method, result), frameworkFrame.ReplaceAllString(result.Failure, "")
	switch {
	case result.Failure == "" && (e == nil || e.Sometimes):
		return nil
	case e == nil:
		return fmt.Errorf("%s/%s failed: %s", method, result.Name, trace)
	case result.Failure == "":
		return fmt.Errorf("%s/%s passed: remove it from %s", method, result.Name, exceptionsFile)
	case !e.Failure.MatchString(trace):
		return fmt.Errorf("%s/%s failed, but not with the listed failure %q: %s", method, result.Name, e.Failure, trace)
	}
	return nil
}

func TestListedDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile(testrepo.Path("docs/reference/differences.md"))
	if err != nil {
		t.Fatal(err)
	}
	for name, e := range readExceptions(t) {
		if e.Difference != "" && (e.Documented == "" || !strings.Contains(string(page), e.Documented)) {
			t.Errorf("%s is listed as a difference, but docs/reference/differences.md does not contain %q", name, e.Documented)
		}
	}
}

func TestOnlyListedFailuresAreAccepted(t *testing.T) {
	e := &exception{Failure: regexp.MustCompile("getLog")}
	list := exceptionList{"A/all": e, "A/one/combined-1": e}
	for _, tc := range []struct {
		method, name, failure string
		accepted              bool
	}{
		{"A/unlisted", "isolated-1", "", true},
		{"A/unlisted", "isolated-1", "getLog", false},
		{"A/all", "isolated-1", "getLog", true},
		{"A/all", "isolated-1", "timeout", false},
		{"A/all", "isolated-1", "", false},
		{"A/one", "combined-1", "getLog", true},
		{"A/one", "isolated-1", "getLog", false},
	} {
		if err := list.check(tc.method, caseResult{tc.name, tc.failure}); (err == nil) != tc.accepted {
			t.Errorf("%+v: got error %v", tc, err)
		}
	}
}
