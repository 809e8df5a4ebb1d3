package main

import (
	"encoding/json"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionOfBuild(t *testing.T) {
	const commit = "a4b07371c0ffee00c0ffee00c0ffee00c0ffee00"
	settings := []debug.BuildSetting{
		{Key: "GOARCH", Value: "arm64"}, {Key: "GOOS", Value: "linux"},
		{Key: "vcs.revision", Value: commit}, {Key: "vcs.time", Value: "2026-12-21T20:39:22Z"}, {Key: "vcs.modified", Value: "true"},
	}
	for name, c := range map[string]struct {
		info debug.BuildInfo
		want build
	}{
		"a clone": {
			debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v0.1.0+dirty"}, Settings: settings},
			build{Version: version, Commit: commit, CommitTime: "2026-12-21T20:39:22Z", Modified: true, Go: "go1.26.8", Platform: "linux/arm64"},
		},
		"without git": {
			debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "(devel)"}, Settings: settings[:2]},
			build{Version: version, Go: "go1.26.8", Platform: "linux/arm64"},
		},
	} {
		c.want.Kafka, c.want.MetadataVersion = "4.4.0", "4.4-IV2"
		if got := describeBuild(&c.info); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// TestVersion checks that the command and the flag print the same version, and that neither needs another argument.
func TestVersion(t *testing.T) {
	r := kvorum(t, "version", "-o", "json")
	var b build
	if err := json.Unmarshal([]byte(r.stdout), &b); err != nil || r.code != exitOK {
		t.Fatalf("version -o json: %+v: %v", r, err)
	}
	if b.Version != version || b.Kafka != "4.4.0" || b.Go != runtime.Version() || b.Platform != runtime.GOOS+"/"+runtime.GOARCH {
		t.Errorf("version -o json printed %+v", b)
	}
	if r := kvorum(t, "version"); r.code != exitOK || !strings.HasPrefix(r.stdout, "VERSION") || !strings.Contains(r.stdout, b.Version) {
		t.Errorf("version: %+v", r)
	}
	if r := kvorum(t, "--version"); r.code != exitOK || r.stdout != "kvorum "+b.Version+" (Kafka 4.4.0)\n" {
		t.Errorf("--version: %+v", r)
	}
	if r := kvorum(t, "compat", "kafka-topics", "--version"); r.code != exitOK || r.stdout != "4.3.1\n" {
		t.Errorf("kafka-topics --version: %+v", r)
	}
}

func TestChangelogStartsWithThisVersion(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	_, sections, _ := strings.Cut(string(text), "\n## ")
	if heading, _, _ := strings.Cut(sections, "\n"); heading != version {
		t.Errorf("the first section of CHANGELOG.md is %q, want %q", heading, version)
	}
}
