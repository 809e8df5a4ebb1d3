package main

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"kvorum/internal/testkit/testrepo"
)

func TestEveryTestOfTheRepositoryHasATier(t *testing.T) {
	if _, err := scan(os.DirFS(testrepo.Path())); err != nil {
		t.Error(err)
	}
}

func TestScanFindsDeclarations(t *testing.T) {
	tree := fstest.MapFS{}
	for name, source := range map[string]string{
		"core/doc.go":               "//kvorum:pure\npackage p",
		"core/a_test.go":            "package p; func FuzzA(); func BenchmarkA(); func BenchmarkB()",
		"core/b_test.go":            "//go:build linux && planted\n\npackage p; func TestBug(); func plant()",
		"shared/doc.go":             "//kvorum:pure\npackage p",
		"shared/a_test.go":          "package p; func TestA() { go f() }",
		"shell/a_test.go":           "package p; func TestA() { testtier.Sequential(t) }; func demo() { testtier.Manual(t, name) }",
		"shell/testdata/a_test.go":  "not Go",
		"integration/one/a_test.go": "package p; func TestLong() { testtier.Soak(t) }; func BenchmarkA()",
		"integration/one/b_test.go": "//go:build processes\n\npackage p\n//kvorum:gate\nfunc TestShort()\nfunc TestOther()",
		"module/go.mod":             "",
		"module/a_test.go":          "package p; func FuzzA()",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(source)}
	}
	want := map[string][]string{
		"race": {"./shared", "./shell"}, "benchmark": {"./core"}, "fuzz": {"./core"}, "planted": {"./core TestBug"},
		"soak": {"./integration/one TestLong"}, "sequential": {"./shell TestA"}, "manual": {"./shell demo"},
		"processes": {"./integration/one"}, "gate": {"./integration/one TestShort"},
	}
	if got, err := scan(tree); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestScanRejectsTestsOutsideEveryTier(t *testing.T) {
	for source, want := range map[string]string{
		"//go:build linux || slow\n\npackage p":                                  "build tag slow",
		`package p; func TestA() { if os.Getenv("SLOW") == "" { t.SkipNow() } }`: "depends on the environment",
		`package p; func TestA() { if !slow { t.Skip("set KVORUM_SLOW") } }`:     "depends on the environment",
		`package p; func start() { testtier.Soak(t) }`:                           "from the test function itself",

		`package p; func TestA() { testtier.Soak(t) }; func TestA() { testtier.Soak(t) }`: "unique name",
	} {
		if _, err := scan(fstest.MapFS{"p/a_test.go": {Data: []byte(source)}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", source, err, want)
		}
	}
}
