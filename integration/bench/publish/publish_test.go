package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/integration/kit/figures"
	"kvorum/internal/testkit/testrepo"
)

// readFiles returns the content of the repository's files that match a pattern.
func readFiles(t *testing.T, pattern ...string) (text string) {
	t.Helper()
	paths, err := filepath.Glob(testrepo.Path(pattern...))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text += string(content)
	}
	return text
}

// A part whose test was renamed would fail only after the parts before it have run.
func TestEachTableHasAPartWhoseTestsExist(t *testing.T) {
	var tests []string
	for _, p := range parts {
		for _, test := range p.tests {
			if tests = append(tests, test); !strings.Contains(readFiles(t, p.dir, "*_test.go"), "func "+test+"(") {
				t.Errorf("%s has no %s, which the part %s runs", p.dir, test, p.name)
			}
		}
	}
	for _, of := range tables {
		if test, _, _ := strings.Cut(of.test, "/"); !slices.Contains(tests, test) {
			t.Errorf("no part runs %s, which measures the table %s", test, of.name)
		}
	}
}

func TestEveryTableOfThePageIsGenerated(t *testing.T) {
	page := readFiles(t, benchmarksPage)
	for _, of := range tables {
		var err error
		if page, err = replaceSection(page, of.name, ""); err != nil {
			t.Fatal(err)
		}
	}
	if row := regexp.MustCompile(`(?m)^\|.*`).FindString(page); row != "" {
		t.Errorf("%s has a table that `make bench` does not write: %s", benchmarksPage, row)
	}
}

func TestREADMERepeatsThePublishedMedians(t *testing.T) {
	want, err := headlineTables(readFiles(t, benchmarksPage))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(readFiles(t, readmePage), want) {
		t.Errorf("the README lacks this table:\n%s", want)
	}
}

func TestRecordedFiguresBecomeATable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "figures")
	t.Setenv(figures.FileVariable, file)
	for _, f := range []figures.Figure{
		{Row: "Rate", Column: figures.Kvorum, Text: "3/s", Number: 3},
		{Row: "Time", Column: figures.Kvorum, Text: "1 s", Number: 1},
		{Row: "Rate", Column: figures.Apache, Text: "still compiling", Remark: true},
		{Row: "Size", Column: figures.Kvorum, Text: "5 B", Number: 5},
		{Row: "Time", Column: figures.Apache, Text: "25 s", Number: 25},
		{Row: "Rate", Column: figures.Apache, Text: "2/s", Number: 2},
		{Row: "Rate", Column: figures.ApacheFlushed, Text: "1/s", Number: 1},
	} {
		figures.Record(t, f)
	}
	all, err := figures.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	const want = "| | kvorum, default (fsync) | Apache Kafka 4.4.0, default (no fsync) | Apache Kafka 4.4.0, `flush.messages=1` (fsync) " +
		"| Ratio to default | Ratio to `flush.messages=1` |" + `
|---|---|---|---|---|---|
| Rate | 3/s | 2/s | 1/s | 1.5 : 1 | 3.0 : 1 |
| Time | 1 s | 25 s | - | 1 : 25 | - |
| Size | 5 B | - | - | - | - |

Apache Kafka 4.4.0, Rate: still compiling.
`
	if got := markdown(all); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestAnInterruptedPartIsMeasuredAgain(t *testing.T) {
	r := results{dir: t.TempDir()}
	for _, path := range []string{r.file(parts[0]), r.file(parts[1]) + ".partial"} {
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if missing := r.missing(); len(missing) != len(parts)-1 || missing[0].name != parts[1].name {
		t.Errorf("the missing parts are %v, want all but the first", missing)
	}
}

func TestHeadlinesKeepTheHeadingsOfTheirTables(t *testing.T) {
	page := "| | a (fsync) | b | c | Ratio to b |\n| " + headlines[0].row + " | 1 (0-2) | 2 | 3 | 1 : 2 |\n\n| | old a | b |\n"
	want := "| | a (fsync) | b | c |\n|---|---|---|---|\n| " + headlines[0].title + " | 1 | 2 | 3 |\n\n| | old a | b |\n|---|---|---|\n"
	for _, h := range headlines[1:] {
		page += "| " + h.row + " | 4 | 5 (4-6) |\n"
		want += "| " + h.title + " | 4 | 5 |\n"
	}
	if got, err := headlineTables(page); got != want || err != nil {
		t.Errorf("got %v and:\n%s\nwant:\n%s", err, got, want)
	}
}

func TestATableIsPublishedOnceItsOwnPartsHaveFinished(t *testing.T) {
	r := results{dir: t.TempDir(), commit: "0123abcd"}
	failover := tables[slices.IndexFunc(tables, func(of table) bool { return of.name == "failover" })]
	for _, p := range failover.parts() {
		if _, err := r.section(failover); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("without the part %s, got %v", p.name, err)
		}
		figure := `{"Test": "` + failover.test + `", "Row": "Outage", "Column": "` + p.name + `", "Text": "1 s"}`
		if err := os.WriteFile(r.file(p), []byte(figure), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := r.section(failover); err != nil || !strings.Contains(got, "| Outage | 1 s | 1 s |") || !strings.Contains(got, "at commit 0123abcd") {
		t.Errorf("got %v and:\n%s", err, got)
	}
}
