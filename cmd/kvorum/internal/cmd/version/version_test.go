package version

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"kvorum/internal/testkit/testrepo"
)

func TestVersionOfBuild(t *testing.T) {
	const commit = "a4b07371c0ffee00c0ffee00c0ffee00c0ffee00"
	settings := []debug.BuildSetting{
		{Key: "GOARCH", Value: "arm64"}, {Key: "GOOS", Value: "linux"},
		{Key: "vcs.revision", Value: commit}, {Key: "vcs.time", Value: "2026-12-21T20:39:22Z"}, {Key: "vcs.modified", Value: "true"},
	}
	for name, c := range map[string]struct {
		info debug.BuildInfo
		want Build
	}{
		"a clone": {
			debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "v0.1.0+dirty"}, Settings: settings},
			Build{Version: Number, Commit: commit, CommitTime: "2026-12-21T20:39:22Z", Modified: true, Go: "go1.26.8", Platform: "linux/arm64"},
		},
		"without git": {
			debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: "(devel)"}, Settings: settings[:2]},
			Build{Version: Number, Go: "go1.26.8", Platform: "linux/arm64"},
		},
	} {
		c.want.Kafka, c.want.MetadataVersion = "4.4.0", "4.4-IV2"
		if got := describeBuild(&c.info); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestChangelogStartsWithThisVersion(t *testing.T) {
	text, err := os.ReadFile(testrepo.Path("CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, sections, _ := strings.Cut(string(text), "\n## ")
	if heading, _, _ := strings.Cut(sections, "\n"); heading != Number {
		t.Errorf("the first section of CHANGELOG.md is %q, want %q", heading, Number)
	}
}
